# shellcheck shell=bash
# A scaled model of a long history: what a mount takes at 1, 10 and 100 times the size. An index
# grows with the number of pages, whatever they hold, so these are cheap ones.

long=$T/long long_mib=${BENCH_LONG_MIB:-128}
long_options=branch=main,block_cache=1M # which allows 8 MiB of indexes

grow_long() { # MIB
    mount_vol "$long.volume" "$long" -o branch=main &&
        fio --name=grow --filename="$long/file" --size="$1M" --bs=1M --rw=write --file_append=1 \
            --fallocate=none --buffer_pattern=0x01 >"$T/fio.log" &&
        quietly pagefs gc -V "$long" && umount_vol "$long" || die "the history doesn't grow"
}
long_memory() { awk '/^RssAnon/ { print $2 / 1024 }' "/proc/${daemon_of[$long]}/status"; }

case_long-history() {
    local times had=0 start
    mkvol "$long.volume" || die 'no volume'
    for times in 1 10 100; do
        grow_long $(((times - had) * long_mib))
        had=$times
        for _ in 1 2 3 4 5; do
            start=$(now_ns)
            mount_vol "$long.volume" "$long" -o $long_options || die 'no mount'
            result "long-$times-mount" "$(seconds_from "$start")"
            result "long-$times-memory" "$(long_memory)"
            fio --name=read --filename="$long/file" --bs=8k --rw=randread --number_ios=1000 \
                >"$T/fio.log" || die "fio can't read"
            result "long-$times-read" "$(long_memory)"
            umount_vol "$long"
        done
    done
    unset "daemon_of[$long]"
    rm -rf "$long.volume"
}

# A full merge of a database, on one core and on all.
case_merge-cores() {
    local cores start
    mkvol "$long.volume" && mount_vol "$long.volume" "$long" -o branch=main,flush_journal=128M &&
        copy_cluster tpcb "$long/cluster" && umount_vol "$long" || die 'no volume'
    unset "daemon_of[$long]"
    for cores in one all one all one all; do
        cp -a "$long.volume" "$long.copy" && sync -f "$long.copy"
        start=$(now_ns)
        if test $cores = one; then
            quietly taskset 1 pagefs gc -V "$long.copy"
        else
            quietly pagefs gc -V "$long.copy"
        fi || die 'no merge'
        result "merge-cores-$cores" "$(seconds_from "$start")"
        rm -rf "$long.copy"
    done
    rm -rf "$long.volume"
}
