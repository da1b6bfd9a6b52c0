# shellcheck shell=bash disable=SC2034,SC2154 # variables are shared with lib.sh and the tests
# Power cuts, for programs whose files are below $disk. Sourced after lib.sh.
#
# kill -9 leaves the kernel's cache intact, so it can't show that a sync is missing. Here the cache
# is lost, too: $disk is an ext4 of the test's own, which is shut down without writing anything.
# That shows data that wasn't synced. It shows few names that weren't, because ext4 commits all
# names with any sync; trace.sh is for those.

need_mounts
need mkfs.ext4 losetup python3
disk=$T/disk

# With these options, ext4 neither commits by itself nor flushes a file that is renamed.
mount_disk() { mount -o loop,commit=3600,noauto_da_alloc,noinit_itable "$disk.image" "$disk"; }

mkdir "$disk" && truncate -s 4G "$disk.image" &&
    mkfs.ext4 -q -m0 -N 20000 -J size=32 -E lazy_journal_init=1,nodiscard "$disk.image" ||
    bail 'no filesystem'
mount_disk 2>"$T/.err" || skip_all "needs loop devices and ext4: $(head -n1 "$T/.err")"

# cut_power PROCESS…: these are all that use the disk, and they are killed first. Afterwards the
# disk is back, with what was durable. Dead mounts of pagefs are for the caller to remove.
# shellcheck disable=SC2120 # there may be none
cut_power() {
    end_process KILL "$@" &&
        python3 -IS "$top/tests/sh/fs/power/shut_down.py" "$disk" "$disk.image" &&
        wait_for 60 umount "$disk" && wait_for 60 is_detached && mount_disk ||
        bail "the power can't be cut"
}
# A sandboxed server has its own copy of the mount, which would keep the old cache alive.
is_detached() { test -z "$(losetup -j "$disk.image")"; }
