# shellcheck shell=bash
# The filesystems that are compared. All lie on one disk: ext4 is the disk's own if it has one,
# the others live in files on it (loop devices with direct I/O, so nothing is cached twice).
#
# ${root[SYSTEM]} is the directory where a system's files go.

declare -A root
systems=()
mount_options=${BENCH_OPTIONS:-rw}

is_pagefs() { [[ $1 = @(pagefs|light|nouring|pagefs-defaults|served) ]]; }

# volume_of SYSTEM: the directory by which commands find its mount
volume_of() {
    case $1 in
    pagefs) echo "$T/volume" ;;
    served) dirname "$T"/served.local.ro-*/lock ;;
    *) echo "$T/$1.volume" ;;
    esac
}

ticks() {
    local id
    for id in "${daemon_of[@]}" ${pageserver_id-}; do cat "/proc/$id/stat" 2>/dev/null; done |
        awk '{ n += $14 + $15 } END { print n + 0 }'
}
# No mount works in the background, at the cost of whatever is measured next.
at_rest() {
    local before
    before=$(ticks)
    sleep 0.2
    test $(($(ticks) - before)) -le 1
}

# mount_system SYSTEM, umount_system SYSTEM: of those that are pagefs
mount_system() {
    local options=branch=main,$mount_options
    case $1 in
    served)
        pageserver_mount
        daemon_of["$T/served"]=$(daemon_pid "$(volume_of served)")
        return
        ;;
    nouring) options+=,nouring ;;
    pagefs-defaults) options=branch=main ;;
    esac
    mount_vol "$(volume_of "$1")" "$T/$1" -o "$options"
}
umount_system() { umount_vol "$T/$1" && unset "daemon_of[$T/$1]"; }

set_up_pagefs() { mkvol "$T/volume" && mount_system pagefs; }
set_up_pagefs-defaults() { mkvol "$T/pagefs-defaults.volume" && mount_system pagefs-defaults; }
set_up_light() {
    mkvol "$T/light.volume" && mount_system light &&
        quietly pagefs settings -V "$T/light" light_compression=yes
}
set_up_served() { pageserver_start && mount_system served; }

# set_up_loop SYSTEM MKFS…
set_up_loop() {
    local system=$1 type=${2#mkfs.} device
    shift
    grep -qw "$type" /proc/filesystems || modprobe "$type" 2>/dev/null || return
    command -v "$1" >/dev/null || return
    fallocate -l "${BENCH_LOOP_GIB:-8}G" "$T/$system.image" || return
    "$@" "$T/$system.image" >"$T/mkfs.$system.log" 2>&1 || return
    device=$(losetup --direct-io=on --show -f "$T/$system.image") || return
    mount -t "$type" "$device" "$T/$system" 2>"$T/mount.$system.log"
    local code=$?
    losetup -d "$device" # when it is unmounted
    return $code
}

disk_is_ext4() { test "$(stat -f -c %T "$T")" = ext2/ext3; }
set_up_ext4() { disk_is_ext4 || set_up_loop "${1-ext4}" mkfs.ext4 -q -F; }
set_up_ext4-defaults() { set_up_ext4 ext4-defaults; }
set_up_standbys() { set_up_ext4 standbys; }
set_up_nouring() {
    test "$(pagefs status --json "$T/volume" | jq .uring)" = true && mkvol "$T/nouring.volume" &&
        mount_system nouring
}
# Without a driver for idle CPUs, asking that they stay awake has no effect.
set_up_awake() {
    disk_is_ext4 && test -w /dev/cpu_dma_latency &&
        grep -qsvx none /sys/devices/system/cpu/cpuidle/current_driver
}
awake() { { printf '\0\0\0\0' >&9 && "$@"; } 9>/dev/cpu_dma_latency; }
set_up_xfs() { set_up_loop xfs mkfs.xfs -q; }
set_up_btrfs() { set_up_loop btrfs mkfs.btrfs -q; }
set_up_btrfs-no-images() { set_up_loop btrfs-no-images mkfs.btrfs -q; }

# set_up SYSTEM: if it can be had here
set_up() {
    mkdir -p "$T/$1"
    "set_up_$1" || { note "no $1 here: left out" && return; }
    systems+=("$1")
    root[$1]=$T/$1
}
