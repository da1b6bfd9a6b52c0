# shellcheck shell=bash
# Reads by Postgres when nothing is in memory: on the disk as it is, and on one as slow as a cloud's
# cheapest.

# uncache DIR…: only these files leave the kernel's cache, so the programs stay in it.
uncache() {
    python3 - "$@" <<'END' || die "$* can't be dropped from the cache"
import os, sys
for top in sys.argv[1:]:
    for path in (os.path.join(d, name) for d, _, names in os.walk(top) for name in names):
        try:
            if os.path.isfile(path):
                with open(path, "rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        except FileNotFoundError:
            pass
END
}

# start_cold [SETTING…]: a new server on a new mount. A served one forgets its disk.
start_cold() {
    test -e "${root[$system]}/orders" || { start_server orders && stop_server; }
    if is_pagefs "$system"; then
        umount_system "$system" || die "$system is not unmounted"
        test "$system" != served || rm -rf "$T"/served.{local,cache}*
        mount_system "$system" || die "$system does not come back"
    fi
    start_server orders "$@"
    orders_mib=$(query "SELECT pg_relation_size('orders') / 1048576.0")
    wait_for 60 at_rest
    sync -f "$cluster" "$T"
    case $system in
    served) uncache "$T"/served.{volume,local*,cache} ;;
    *) if is_pagefs "$system"; then uncache "$(volume_of "$system")"; else uncache "$cluster"; fi ;;
    esac
}

scan_orders='SELECT count(customer) FROM orders' # for count(*) it would read the index

# scan ROW
scan() {
    timed "$scan_orders"
    result "$1" "$(calc "$orders_mib / $took")"
    profile "$1" "${orders_mib%.*}"
}

# look_up ROW: by the primary key, in a tenth of the table's pages, so that few are found twice
look_up() {
    printf '%s\n' "\\set id random(1, $orders)" 'SELECT * FROM orders WHERE id = :id' >"$T/one.sql"
    profiled pgbench -n -M prepared -c 4 -j 2 -t $((orders / 2400)) -f "$T/one.sql"
    result "$1" "$(pgbench_tps)"
    profile "$1" $((orders / 600))
}

case_cold() {
    start_cold
    scan cold-scan
    stop_server
    start_cold
    look_up cold-lookups
    stop_server
}

# What light_compression costs: the layers of a volume that has just one cluster, without its WAL.
case_light-space() {
    local name system volume=$T/space.volume
    for name in orders tpcb; do
        make_cluster "$name"
        for system in pagefs light; do
            mkvol "$volume" && mount_vol "$volume" "$T/space" -o branch=main || die 'no volume'
            test $system = pagefs || quietly pagefs settings -V "$volume" light_compression=yes
            cp -a "$progress/cluster.$name/base" "$T/space" || die 'no copy'
            quietly pagefs gc -V "$volume" && umount_vol "$T/space" || die 'it does not settle'
            result "space-$name" "$(du -sk "$volume/branches/1/layers" | awk '{ print $1/1024 }')"
            rm -rf "$volume"
        done
    done
}

# ---- a slow disk ---------------------------------------------------------------------------------

# disk_of DIR: the number of the whole device
disk_of() {
    local device
    device=$(findmnt -nvo SOURCE -T "$1") && device=/sys/dev/block/$(lsblk -ndro MAJ:MIN "$device")
    test ! -e "$device/partition" || device+=/..
    cat "$device/dev"
}

# limit_disk DEVICE: makes the cgroup $slow, with 125 MB/s and 3,000 requests a second
limit_disk() {
    local top
    top=$(findmnt -nfo TARGET -t cgroup -O blkio || findmnt -nfo TARGET -t cgroup2) || return
    slow=$top/pagefs-bench.$$
    mkdir "$slow" || return
    at_end+=("wait_for 10 eval 'test ! -e $slow || rmdir $slow'")
    if test -e "$slow/io.max"; then
        echo "$1 rbps=125000000 riops=3000" >"$slow/io.max"
    else
        echo "$1 125000000" >"$slow/blkio.throttle.read_bps_device" &&
            echo "$1 3000" >"$slow/blkio.throttle.read_iops_device"
    fi
}

# slowly COMMAND…: a cold server and its mount are in that cgroup, and end there.
slowly() {
    local server id
    start_cold
    server=$(head -n1 "$cluster/postmaster.pid")
    for id in "$server" ${daemon_of[$T/$system]-}; do
        echo "$id" >"$slow/cgroup.procs" || die "process $id can't be moved to $slow"
    done
    for id in $(pgrep -P "$server"); do echo "$id" 2>/dev/null >"$slow/cgroup.procs"; done
    "$@"
    stop_server
}

case_throttled() {
    local disk=${root[$system]}
    test "$system" != served || return 0
    ! is_pagefs "$system" || disk=$T
    if limit_disk "$(disk_of "$disk")"; then
        slowly scan throttled-scan
        slowly look_up throttled-lookups
        ! is_pagefs "$system" || { umount_system "$system" && mount_system "$system"; } ||
            die "$system does not come back"
    else
        remark 'The disk is not throttled: that takes a cgroup with the controller io or blkio.'
    fi
    test ! -e "${slow-}" || wait_for 10 rmdir "$slow" || die "$slow stays"
}
