# shellcheck shell=bash
# What is measured. case_NAME SYSTEM measures once and says it with `result ROW VALUE`; cases in
# a list *_together are made on each system in turn, round after round, those in $alone on pagefs
# only.

postgres_together=(init tpcb-1 tpcb-8 tpcb-1-fpw tpcb-8-fpw select)
files_together=(randread seqread randwrite seqwrite randwrite-fsync seqwrite-fsync files)
alone=(null recovery memory)

fio_gib=${BENCH_FIO_GIB:-1}

# ---- Postgres --------------------------------------------------------------------------------

load() { pgbench -q -i -s "$1"; }

case_init() {
    local start
    start_server empty
    start=$(now_ns)
    profiled load "$scale"
    stop_server
    result init "$(calc "$scale * 100000 / $(seconds_from "$start")")"
    profile init $((scale * 100))
    rm -rf "$cluster"
}

# run_pgbench OPTION…: leaves $tps and $transactions
run_pgbench() {
    profiled pgbench -n -T "$seconds" -s "$scale" "$@"
    tps=$(pgbench_tps)
    transactions=$(awk '/actually processed/ { split($6, n, "/"); print n[1] }' "$T/pgbench.log")
}

# tpcb CLIENTS ROW [SETTING…]
# What reaches the disk is counted until all of it is there: data files too, not the log alone. The
# disk's own counter is asked: write_bytes of a process counts whole folios, many times too much.
tpcb() {
    local clients=$1 row=$2 sectors
    start_warm tpcb "${@:3}"
    sectors=$(device_sectors)
    run_pgbench -c "$clients" -j $((clients > 1 ? 2 : 1))
    settle
    result "$row" "$tps"
    profile "$row" "$transactions"
    test "$clients" = 1 ||
        result "$row-bytes" $((($(device_sectors) - sectors) * 512 / transactions))
    stop_server
}

case_tpcb-1() { tpcb 1 tpcb-1; }
case_tpcb-8() { tpcb 8 tpcb-8; }
case_tpcb-1-fpw() { tpcb 1 tpcb-1-fpw full_page_writes=on; }
case_tpcb-8-fpw() { tpcb 8 tpcb-8-fpw full_page_writes=on; }

# After a write the first readers of a page set its hint bits, so it is written once more: what the
# first seconds show is mostly that. They have a row of their own, and VACUUM sets the rest.
case_select() {
    start_warm tpcb
    run_pgbench -S -c 8 -j 2
    result select-first "$tps"
    query VACUUM
    settle
    run_pgbench -S -c 8 -j 2
    result select "$tps"
    profile select "$transactions"
    stop_server
}

# ---- files -----------------------------------------------------------------------------------

# fio_8k SYSTEM ROW MODE [OPTION of fio…]
fio_8k() {
    local dir=${root[$1]}/fio row=$2 mode=$3
    shift 3
    mkdir -p "$dir"
    if test ! -e "$dir/file"; then
        fio --name=layout --filename="$dir/file" --size="${fio_gib}G" --bs=1M --rw=write \
            --end_fsync=1 >"$T/fio.log" || die "fio can't write $dir/file"
        wait_for 60 at_rest
    fi
    profiled fio --name="$row" --filename="$dir/file" --size="${fio_gib}G" --bs=8k --rw="$mode" \
        --ioengine=psync --time_based --runtime="$fio_seconds" --output-format=json "$@" \
        >"$T/fio.json" || die "fio failed: $row in $dir"
    result "$row" "$(jq '.jobs[0] | .read.iops + .write.iops' "$T/fio.json")"
    profile "$row" "$(jq '.jobs[0] | .read.total_ios + .write.total_ios' "$T/fio.json")"
}

case_randread() { fio_8k "$1" randread randread; }
case_seqread() { fio_8k "$1" seqread read; }
case_randwrite() { fio_8k "$1" randwrite randwrite; }
case_seqwrite() { fio_8k "$1" seqwrite write; }
case_randwrite-fsync() { fio_8k "$1" randwrite-fsync randwrite --fsync=1; }
case_seqwrite-fsync() { fio_8k "$1" seqwrite-fsync write --fsync=1; }

case_files() {
    local dir=${root[$1]}/files operation rate
    mkdir -p "$dir"
    sync -f "${root[@]}" "$T"
    profiled "$PAGEFS_TEST_TOOLS/filebench" "$dir" "${BENCH_FILES:-100000}" >"$T/filebench.log" ||
        die "filebench failed in $dir"
    while read -r operation rate; do
        result "$operation" "$rate"
    done <"$T/filebench.log"
    profile files "${BENCH_FILES:-100000}"
}

# ---- pagefs alone ------------------------------------------------------------------------------

# What the kernel and the loop take, on a mount that does nothing.
case_null() {
    local way cpus request us
    mkdir -p "$T/null"
    for way in dev uring; do
        for cpus in awake noawake; do
            while read -r request us; do
                result "null-$request-$way-$cpus" "$us"
            done < <("$PAGEFS_TEST_TOOLS/nullmount" "$T/null" $way $cpus)
        done
    done
}

# 1 GiB of random pages in the journal, kill -9, and the time until the mount is there again.
case_recovery() {
    local start end
    mkdir -p "$T/pagefs/fio"
    fio --name=dirty --filename="$T/pagefs/fio/recovery" --size=2G --io_size=1G --bs=8k \
        --rw=randwrite --refill_buffers --end_fsync=1 >"$T/fio.log" || die "fio can't write"
    kill9_daemon "$T/volume" && umount_vol "$T/pagefs" || die "the daemon does not end"
    start=$(date +%s%N)
    mount_system pagefs || die "pagefs does not come back"
    end=$(date +%s%N)
    rm "$T/pagefs/fio/recovery"
    result recovery "$(awk "BEGIN { print ($end - $start) / 1e9 }")"
}

# The most memory that the daemon ever had while a database of BENCH_GIB was written.
case_memory() {
    local gib=${BENCH_GIB:-10}
    umount_vol "$T/pagefs" && mount_system pagefs || die "pagefs does not come back"
    start_server empty
    load $((gib * 68))
    stop_server
    result memory "$(awk '/^VmHWM/ { print $2 / 1024 }' "/proc/${daemon_of[$T/pagefs]}/status")"
}
