# shellcheck shell=bash
# TPC-B for minutes, on a database twice as large as its memory, with checkpoints and autovacuum.

sustained_scale=${BENCH_SUSTAINED_SCALE:-100}
sustained_seconds=${BENCH_SUSTAINED_SECONDS:-120}
sustained_mib=${BENCH_SUSTAINED_MIB:-$((sustained_scale * 768 / 100))}

# pgbench's own filler is blank, and would compress to nothing.
fill_large() {
    pgbench -q -i -s "$sustained_scale" -I dt
    query "INSERT INTO pgbench_branches SELECT generate_series(1, $sustained_scale), 0;
        INSERT INTO pgbench_tellers SELECT i, (i + 9) / 10, 0
            FROM generate_series(1, $sustained_scale * 10) i;
        INSERT INTO pgbench_accounts SELECT i, (i + 99999) / 100000, 0, md5(i::text)
            FROM generate_series(1, $sustained_scale * 100000) i"
    pgbench -q -i -s "$sustained_scale" -I vp
}

# keep DIR PLACE: nothing incomplete gets that name, even on another filesystem.
keep() {
    mkdir -p "${2%/*}" && rm -rf "$2.new" && mv "$1" "$2.new" && mv "$2.new" "$2" ||
        die "$2 can't be kept"
}

# A cluster that is kept in $BENCH_KEEP is filled only once.
make_large() {
    local kept=${BENCH_KEEP-}/large-$PGMAJOR-$sustained_scale made=$progress/cluster.large
    test -n "${BENCH_KEEP-}" -a ! -e "$made" || return 0
    if test ! -e "$kept"; then
        make_cluster large
        keep "$made" "$kept"
    fi
    ln -s "$(realpath "$kept")" "$made"
}

# ---- little memory, and a slow disk --------------------------------------------------------------

# limit_memory MIB [NAME]: makes the cgroup $small; processes go back to $roomy.
limit_memory() {
    local top name=pagefs-bench-$$${2:+-$2}
    if top=$(findmnt -nfo TARGET -t cgroup -O memory); then
        roomy=$top$(sed -n 's/^[0-9]*:memory://p' /proc/self/cgroup) small=$roomy/$name
        mkdir "$small" && echo "$1M" >"$small/memory.limit_in_bytes"
    else
        top=$(findmnt -nfo TARGET -t cgroup2) || return
        roomy=$top$(sed -n 's/^0:://p' /proc/self/cgroup) small=$top/$name
        mkdir "$small" && echo "$1M" >"$small/memory.max"
    fi
}
enter() { echo "$BASHPID" >"$1/cgroup.procs"; }
remove_small() {
    local id
    for id in $(<"$small/cgroup.procs"); do echo "$id" >"$roomy/cgroup.procs"; done
    rmdir "$small"
}
# A process may fork while the others are moved, or still be ending.
lift_limit() { test ! -e "$small" || wait_for 60 remove_small; }

# A new ext4 on a loop device, so that its limits slow down nothing else. Its syncs take 1 ms.
slow_disk=$T/slow-disk
make_slow_disk() {
    local device
    mkdir -p "$slow_disk" && touch "$slow_disk.file" &&
        fallocate -l $((2 + sustained_scale / 14))G "$slow_disk.image" &&
        mkfs.ext4 -q -F -T largefile -N 50000 -E nodiscard,lazy_itable_init=0 "$slow_disk.image" ||
        die 'no filesystem for the slow disk'
    spawn "$PAGEFS_TEST_TOOLS/slowsync" "$slow_disk.image" "$slow_disk.file" 1000
    wait_for 20 test -s "$slow_disk.file" && device=$(losetup --show -f "$slow_disk.file") &&
        mount "$device" "$slow_disk" && losetup -d "$device" || die 'no loop device'
    slow_device=$(disk_of "$slow_disk")
}
remove_slow_disk() {
    wait_for 60 umount "$slow_disk" && wait_for 60 umount "$slow_disk.file" &&
        rm "$slow_disk".{image,file} || die "$slow_disk stays"
}

# throttle BYTES REQUESTS: a second, for reads and for writes each; 0 0: no limit
# Version 2 of cgroups charges write-back to the cgroup that owns the pages. Version 1 charges it
# to the root, so the rule for this device must be there.
throttle() {
    local top way bytes=${1/#0/max} requests=${2/#0/max}
    if top=$(findmnt -nfo TARGET -t cgroup -O blkio); then
        for way in read write; do
            echo "$slow_device $1" >"$top/blkio.throttle.${way}_bps_device" &&
                echo "$slow_device $2" >"$top/blkio.throttle.${way}_iops_device" || return
        done
    else
        echo "$slow_device rbps=$bytes wbps=$bytes riops=$requests wiops=$requests" >"$small/io.max"
    fi
}
unthrottle() {
    test -n "${slow_hold-}" || return 0
    throttle 0 0
    exec {slow_hold}<&-
    unset slow_hold
}

# takes_a_second WHAT COMMAND…: the throttle allows short bursts
takes_a_second() {
    local start
    start=$(now_ns)
    "${@:2}" || die "$1 have failed on the slow disk"
    took=$(seconds_from "$start")
    note "    $1 worth a second: $took s"
    test "$(calc "($took > 0.7)")" = 1 || die "$1 aren't throttled"
}
# syncfs leaves the writing to the kernel's threads; fsync would do it in the caller's.
write_back() { head -c 125000000 /dev/zero >"$1" && sync -f "$1"; }
small_requests() {
    fio --name=probe --filename="$1" --rw="$2" --direct=1 --ioengine=libaio --iodepth=32 --bs=4k \
        --number_ios=3000 >"$T/fio.log"
}

# The time of a small write and its sync, in ms.
sync_latency() {
    local start
    start=$(now_ns)
    dd if=/dev/zero of="$1" bs=4k count=1000 oflag=dsync conv=notrunc status=none &&
        seconds_from "$start"
}

slow_down() {
    local file=$slow_disk/probe
    # While the device is open, nobody else gets its number, and the rule with it.
    exec {slow_hold}<"$(findmnt -no SOURCE "$slow_disk")"
    at_end+=(unthrottle)
    throttle 125000000 3000 || die 'that takes a cgroup with the controller io or blkio'
    takes_a_second 'buffered writes' write_back "$file"
    takes_a_second 'direct writes' small_requests "$file" randwrite
    takes_a_second reads small_requests "$file" randread
    result slow-sync "$(sync_latency "$file")"
    rm "$file"
}

# ---- the server ----------------------------------------------------------------------------------

large_mount=$T/large.mount

mount_large() {
    case $system in
    pagefs) mount_vol "$large" "$large_mount" -o "$mount_options" ;;
    served) mount_system served ;;
    esac || die 'no mount'
}
umount_large() {
    case $system in
    pagefs) umount_vol "$large_mount" && unset "daemon_of[$large_mount]" ;;
    served) umount_system served ;;
    esac || die "$system is not unmounted"
}

# tune_for_transactions CLUSTER: other systems get the same settings of Postgres.
tune_for_transactions() {
    if is_pagefs "$system"; then
        tune "$1" --workload transactions --memory "${sustained_mib}M"
    else
        printf '%s\n' "shared_buffers=$((sustained_mib * 43 / 100))MB" \
            wal_sync_method=open_datasync >>"$1/postgresql.auto.conf"
    fi
}

# place_large DIR: the cluster, or on pagefs a volume with it, becomes $large. It isn't mounted.
# $data names another cluster than the usual one.
place_large() {
    large=$1/large cluster=$1/large
    test "$system" != pagefs || cluster=$large_mount/branches/main/cluster
    test ! -e "$large" || return 0
    test "${data-large}" != large || make_large
    test "$system" != pagefs || { mkvol "$large" && mount_large; } || die 'no volume'
    copy_cluster "${data-large}" "$cluster"
    printf '%s\n' "shared_buffers=$((sustained_scale * 192 / 100))MB" autovacuum=on \
        checkpoint_timeout=60s max_wal_size=4GB >>"$cluster/postgresql.conf"
    test -z "${workload-}" || tune_for_transactions "$cluster"
    case $system in
    pagefs) quietly pagefs gc -V "$large" ;;
    served) wait_for 300 pageserver_has_all && quietly pagefs gc -V "$T/served.volume" ;;
    standbys) make_standbys ;;
    esac || die "$system does not settle"
    umount_large
}

# start_large [COMMAND]: the mount, Postgres and its clients share the memory. Standbys, safekeepers
# and the pageserver stand for other machines, and have their own.
start_large() {
    local i
    if test "$system" = standbys; then
        for i in 1 2; do
            pg_start "$cluster.$i" $((port + i)) wal_retrieve_retry_interval=200 || die 'no standby'
        done
    fi
    # Pages that are cached already wouldn't count against the limit.
    sync -f "${large%/*}" "$T"
    uncache "$large" "$T"/served.{local*,cache}
    limit_memory "$sustained_mib" || die 'that takes a cgroup that limits memory'
    at_end+=(lift_limit)
    enter "$small"
    "$@"
    mount_large
    pg_start "$cluster" $port || die 'Postgres does not start'
    test "$system" != standbys || wait_for 60 standbys_stream || die 'the standbys do not follow'
}

# ---- what is measured ----------------------------------------------------------------------------

# written_bytes DIR: what its disk has been told to write, by anyone
written_bytes() { awk '{ printf "%.0f\n", $7 * 512 }' "/sys/dev/block/$(disk_of "$1")/stat"; }

# report_latencies ROW LOG…: of pgbench's logs, which are then removed
report_latencies() {
    awk '{ print $3 / 1000 }' "${@:2}" >"$T/times"
    result "$1-p50" "$(quantile 0.5 <"$T/times")"
    result "$1-p99" "$(quantile 0.99 <"$T/times")"
    rm "${@:2}"
}

# sustain ROW DIR
sustain() {
    local bytes
    note "    [$(elapsed) s] $system is ready"
    bytes=$(written_bytes "$2")
    seconds=$sustained_seconds scale=$sustained_scale run_pgbench -c 8 -j 2 \
        -l --sampling-rate 0.25 --log-prefix="$T/latencies"
    result "$1" "$tps"
    report_latencies "$1" "$T"/latencies.*
    result "$1-bytes" $((($(written_bytes "$2") - bytes) / transactions))
    profile "$1" "$transactions"
}

# The next case goes on with this volume.
case_sustained() {
    [[ $system = @(pagefs|ext4|xfs|btrfs) ]] || return 0
    if test "$system" = pagefs; then place_large "$T"; else place_large "${root[$system]}"; fi
    start_large
    sustain sustained "$T"
    lift_limit
    if test "$system" = pagefs; then
        stop_server
        umount_large
    else
        pg_stop "$cluster" immediate
        rm -rf "$large"
    fi
}

case_sustained-slow() {
    [[ $system = @(pagefs|ext4) ]] || return 0
    make_slow_disk
    place_large "$slow_disk"
    start_large slow_down
    sustain "${workload-sustained}-slow" "$slow_disk"
    unthrottle
    lift_limit
    pg_stop "$cluster" immediate
    umount_large
    remove_slow_disk
}

# sustain_apart ROW: on a cluster of its own
sustain_apart() {
    local place=$T/$1
    test "$system" = pagefs || place=${root[$system]}
    mkdir -p "$place" && place_large "$place"
    start_large
    sustain "$1" "$T"
    lift_limit
    pg_stop "$cluster" immediate
    umount_large
    rm -rf "$large"
}

case_sustained-btrfs() { sustain_apart sustained-btrfs; }

case_transactions() {
    [[ $system = @(pagefs|ext4) ]] || return 0
    workload=transactions sustain_apart transactions
}

case_transactions-slow() { workload=transactions case_sustained-slow; }

case_sustained-served() {
    local each
    [[ $system = @(served|standbys) ]] || return 0
    test "$system" != served || mount_large
    place_large "${root[$system]}"
    start_large
    sustain sustained-served "$T"
    lift_limit
    for each in "$cluster"*; do pg_stop "$each" immediate; done
    rm -rf "$cluster"*
    umount_large
}

# copy_at_once ROW N [OPTION of db create…]
copy_at_once() {
    local start=$EPOCHREALTIME i ids=()
    for i in $(seq "$2"); do
        db_first "copy$i" 'INSERT INTO pgbench_history (tid) VALUES (0)' "${@:3}" &
        ids+=("$!")
    done
    for i in "${ids[@]}"; do wait "$i" || die 'a copy has failed'; done
    result "$1" "$(calc "$EPOCHREALTIME - $start")"
    for i in $(seq "$2"); do quietly pagefs db delete "copy$i" || die 'a copy is not deleted'; done
}

copy_ten() {
    copy_at_once sustained-ten 10
    copy_at_once sustained-template 1 --max-age 1h
    copy_at_once sustained-ten-shared 10 --max-age 1h
}

# Checkpoints are spread over 54 s of each minute, so a copy recovers 54 to 114 s of WAL. Two thirds
# of the default run are near the middle of it. The gateway and its servers have their own memory.
case_sustained-copies() {
    local clients xid before=$((sustained_seconds * 2 / 3))
    place_large "$T"
    start_large
    spawn "$PGBIN/pgbench" -p $port -n -c 8 -j 2 -T 3600
    clients=$!
    enter "$roomy"
    local -x PAGEFS_VOLUME=$large
    xid=$(query 'SELECT txid_current()')
    sleep $before
    result sustained-before "$(query "SELECT (txid_current() - $xid) / $before")"
    with_gateway use_copy sustained
    result sustained-meanwhile "$parent_tps"
    with_gateway copy_ten
    kill -ALRM "$clients"
    wait "$clients" || die "$(<"$T/spawn.$clients.log")"
    lift_limit
    pg_stop "$cluster" immediate || die 'the server does not stop'
    umount_large
    rm -rf "$large"
}
