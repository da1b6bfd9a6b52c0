#!/bin/bash
# tier: quick
# sanitizers: address
# Each way to sync keeps a write through a power cut, and so does a snapshot or a branch of it.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/power.sh"

# A sync covers all of a branch's journal, and would hide that an earlier one is missing. So each
# way has a branch of its own. Without the kernel's cache, O_SYNC and its like arrive only as a flag
# of the write.
ways=(fsync fdatasync directory O_SYNC O_DSYNC RWF_SYNC RWF_DSYNC)
declare -A options=([cached]=cache=kernel [direct]=cache=direct [sync]='cache=direct,sync'
    [umount]=cache=kernel)
volumes=("${!options[@]}")

for v in "${volumes[@]}"; do mkvol "$disk/$v" || bail 'no volume'; done
for v in cached direct; do
    for way in "${ways[@]}"; do quietly pagefs branch create "$way" -V "$disk/$v"; done
done
for name in snapped forked; do quietly pagefs branch create "$name" -V "$disk/cached"; done

mount_all() {
    for v in "${volumes[@]}"; do
        ln -sf "$T/$v.log" "$disk/$v.log"
        mount_vol "$disk/$v" "$T/$v" -o "${options[$v]}" || bail "$v doesn't mount"
    done
}
file_in() { echo "$T/$1/branches/$2/file$round"; }
write() { python3 -IS "$top/tests/sh/fs/power/write_synced.py" "$@" || bail 'a write fails'; }

write_all() {
    local files=("$(file_in cached main)" none)
    for way in "${ways[@]}"; do
        files+=("$(file_in cached "$way")" "$way" "$(file_in direct "$way")" "$way")
    done
    for place in 'sync main' 'umount main' 'cached snapped' 'cached forked'; do
        files+=("$(file_in "${place% *}" "${place#* }")" none)
    done
    write "${files[@]}"
    quietly pagefs snapshot create "snapshot$round" --of snapped -V "$disk/cached"
    quietly pagefs branch create "fork$round" --from forked -V "$disk/cached"
    # The second mount keeps the daemon from ending, and from syncing for that reason.
    mkdir -p "$T/second" && mount --bind "$T/umount" "$T/second" && umount "$T/second"
}

has() { is "$(cat "$1" 2>&1)" "file$round" "$2"; }
check_all() {
    for way in "${ways[@]}"; do
        has "$(file_in cached "$way")" "$way"
        has "$(file_in direct "$way")" "$way, with cache=direct"
    done
    has "$(file_in sync main)" '-o sync'
    has "$(file_in umount main)" umount
    has "$T/cached/snapshots/snapshot$round/file$round" 'a snapshot'
    has "$(file_in cached "fork$round")" 'a new branch'
}

# A mount syncs by itself after some seconds, which would hide a missing sync, too. So a round only
# counts if its first write, which nobody has synced, is lost.
mount_all
for round in {1..20}; do
    write_all
    cut_power "${daemon_of[@]}"
    for v in "${volumes[@]}"; do umount_vol "$T/$v"; done
    mount_all
    check_all
    test -e "$(file_in cached main)" || break
    for v in "${volumes[@]}"; do umount_vol "$T/$v"; done
    mount_all
done
not_ok "a write that wasn't synced is lost" test -e "$(file_in cached main)"
done_testing
