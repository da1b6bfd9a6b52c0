# shellcheck shell=bash
# Three pageservers of many volumes, each with a CPU limit: the cold reads that a volume gets from
# one of them, and from all three. The limit makes them the bottleneck on a small machine.

readers_percent=${BENCH_READERS_PERCENT:-10} # of one CPU, for each
readers_mib=256
readers_groups=() readers_pids=()

# ---- CPU limits ----------------------------------------------------------------------------------

readers_make_groups() {
    local top i
    if top=$(findmnt -nfo TARGET -t cgroup -O cpu); then
        top+=$(sed -En 's/^[0-9]+:(.*,)?cpu(,.*)?://p' /proc/self/cgroup)
    else
        top=$(findmnt -nfo TARGET -t cgroup2) || return
    fi
    at_end+=(readers_remove_groups)
    for i in 0 1 2; do
        mkdir "$top/pagefs-bench-$$-reader$i" || return
        readers_groups+=("$top/pagefs-bench-$$-reader$i")
    done
    test -e "${readers_groups[0]}/cpu.max" || test -e "${readers_groups[0]}/cpu.cfs_quota_us"
}

readers_remove_groups() {
    local group
    for group in "${readers_groups[@]}"; do succeeds_within 10 rmdir "$group"; done
    readers_groups=()
}

# readers_limit [PERCENT]: of the default period of 100 ms; without one, there is no limit.
readers_limit() {
    local group us=${1:+$(($1 * 1000))}
    for group in "${readers_groups[@]}"; do
        if test -e "$group/cpu.max"; then
            echo "${us:-max}" >"$group/cpu.max"
        else
            echo "${us:--1}" >"$group/cpu.cfs_quota_us"
        fi || die "$group takes no limit"
    done
}

readers_in_group() { enter "$1" && exec "${@:2}"; }

# ---- the pageservers -----------------------------------------------------------------------------

# readers_start N [OPTION]: so many of the three are readers.
readers_start() {
    local i at=() given
    for i in 0 1 2; do at+=("127.0.0.1:$((volumes_port + 5 + i))"); done
    readers_hosts=$(IFS=+ && echo "${at[*]}")
    readers_pids=()
    for i in 0 1 2; do
        given=safekeepers=$volumes_keepers,pageservers=$readers_hosts,readers=$1,insecure
        given+=,local=$T/volumes/local$i,cache_dir=$T/volumes/cache$i${2:+,$2}
        spawn readers_in_group "${readers_groups[i]}" pagefs-pageserver --listen "${at[i]}" \
            --volumes "file://$T/volumes/store" -o "$given"
        readers_pids+=("$!")
    done
    wait_for 60 readers_are_placed "$1" || die "no readers: $(tail -n2 "$T/spawn.$!.log")"
}

readers_are_placed() {
    pagefs volume create "pagefs://$readers_hosts/wide" &&
        pagefs cluster status -jV "pagefs://$readers_hosts" |
        jq -e --argjson n "$1" '(.volumes[0].readers | length) == $n and
            all(.pageservers[]; .away | not)'
}

readers_ticks() {
    local id
    for id in "${readers_pids[@]}"; do cat "/proc/$id/stat"; done |
        awk '{ ticks += $14 + $15 } END { print ticks }'
}

# Whether N pageservers answer the mount's reads. A reader opens its copy at the first one.
readers_answer() {
    dd if="$T/volumes/wide/random" of=/dev/null bs=1M iflag=direct status=none &&
        pagefs status -j "$T/volumes/wide" |
        jq -e --argjson n "$1" '[.pageservers[] | select(.calls > 100)] | length == $n'
}

readers_rest() {
    local before
    before=$(readers_ticks)
    sleep 1
    (($(readers_ticks) - before <= 3))
}

# ---- what is measured ----------------------------------------------------------------------------

# readers_load SECONDS
readers_load() {
    fio --name=cold --filename="$T/volumes/wide/random" --size="${readers_mib}M" --bs=8k \
        --rw=randread --direct=1 --readonly --numjobs=30 --thread --randrepeat=0 --group_reporting \
        --runtime="$1" --time_based --output-format=json --output="$T/fio.json" \
        >"$T/fio.log" 2>&1 || die "$(tail -n2 "$T/fio.log")"
}

readers_cached_kib() { du -skc "$T"/volumes/cache? | awk 'END { print $1 }'; }

# Whether at most one read in a hundred still adds a chunk of 64 KiB to a disk cache. Such a read
# costs several times the CPU, so an earlier figure would only tell how far the caches have filled.
readers_are_steady() {
    local before chunks
    before=$(readers_cached_kib)
    readers_load 2
    chunks=$((($(readers_cached_kib) - before) / 64))
    ((100 * chunks <= $(jq '.jobs[0].read.total_ios' "$T/fio.json")))
}

# readers_read ROW
readers_read() {
    local ticks reads
    ticks=$(readers_ticks)
    readers_load "$seconds"
    ticks=$(($(readers_ticks) - ticks))
    reads=$(jq '.jobs[0].read.total_ios' "$T/fio.json")
    result "$1" "$(jq '.jobs[0].read.iops' "$T/fio.json")"
    result "$1-cpu" "$(calc "1e6 * $ticks / $(getconf CLK_TCK) / $reads")"
}

# Both rows read the same layers, and their pageservers begin with empty disks.
case_volumes-readers() {
    local n round
    readers_make_groups || die 'that takes a cgroup with the controller cpu'
    remark "volumes-readers: each pageserver may use $readers_percent % of one CPU. 30 threads \
read $readers_mib MiB at random through one mount, without TLS or a network's delay. The mount \
caches nothing; the pageservers have filled their disk caches."
    volumes_start_safekeepers
    readers_start 1
    volumes_mount wide "pagefs://$readers_hosts" || die 'no mount'
    pageserver_mib=$readers_mib fill_with_random "$T/volumes/wide/random"
    volumes_umount wide
    # This leaves no journal to flush and nothing to merge, which might happen between the rows.
    pagefs retention -t 0 -V "pagefs://$readers_hosts/wide" >/dev/null &&
        pagefs gc --now -V "pagefs://$readers_hosts/wide" >/dev/null || die 'no collection'
    end_process TERM "${readers_pids[@]}"
    for n in 1 3; do
        rm -rf "$T"/volumes/{cache,local}?
        readers_start "$n"
        volumes_mount wide "pagefs://$readers_hosts" || die 'no mount'
        wait_for 60 readers_answer "$n" && wait_for 60 readers_rest || die "$n don't answer"
        wait_for 120 readers_are_steady || die "the caches of $n keep growing"
        readers_limit "$readers_percent" # now busy readers pass more reads on to the others
        wait_for 120 readers_are_steady || die "the caches of $n keep growing with the limit"
        for ((round = 1; round <= rounds; round++)); do readers_read "volumes-readers-$n"; done
        readers_limit
        volumes_umount wide
        end_process TERM "${readers_pids[@]}"
    done
    end_process KILL "${volumes_keeper_pids[@]}"
    rm -rf "$T/volumes"
    readers_remove_groups
}

readers_read_bytes() {
    local id
    for id in "${readers_pids[@]}"; do cat "/proc/$id/io"; done |
        awk '$1 == "rchar:" { bytes += $2 } END { printf "%.0f", bytes }'
}

# One reader without a CPU limit, whose disk cache has room for an eighth of the data.
case_volumes-misses() {
    local readers_mib=4096 url=file://$T/volumes/store/wide round bytes
    readers_make_groups || die 'that takes a cgroup with the controller cpu'
    volumes_start_safekeepers
    mkvol "$T/volumes/source" && mount_vol "$T/volumes/source" "$T/filling" -o branch=main ||
        die 'no volume'
    pageserver_mib=$readers_mib fill_with_random "$T/filling/random"
    mkdir "${url#file://}"
    quietly pagefs gc -V "$T/filling" && umount_system filling &&
        quietly pagefs move "$T/volumes/source" "$url" || die 'no move'
    rm -rf "$T/volumes/source"
    readers_start 1 "cache_size=$((readers_mib / 8))M"
    volumes_mount wide "pagefs://$readers_hosts" || die 'no mount'
    readers_load 5
    for ((round = 1; round <= rounds; round++)); do
        bytes=$(readers_read_bytes)
        readers_read volumes-misses
        bytes=$(($(readers_read_bytes) - bytes))
        result volumes-misses-kib "$(jq "$bytes / 1024 / .jobs[0].read.total_ios" "$T/fio.json")"
    done
    volumes_umount wide
    end_process KILL "${readers_pids[@]}" "${volumes_keeper_pids[@]}"
    rm -rf "$T/volumes"
    readers_remove_groups
}
