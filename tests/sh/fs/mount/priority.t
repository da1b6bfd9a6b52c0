#!/bin/bash
# tier: full
# Beside a busy loop on their CPU, the threads that answer requests get priority, and no others do.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
need_mounts
need taskset chrt setpriv
test "$(nice)" = 0 || skip_all 'runs with a nice value'

V=$T/v M=$T/m
cpu=$(sed -n 's/^Cpus_allowed_list:\s*\([0-9]*\).*/\1/p' /proc/self/status)
level() { pagefs status --json "$M" | jq -r .priority.level; }
written=0
write_some() {
    dd if=/dev/zero of="$M/file" bs=8k count=32 oflag=append,dsync conv=notrunc status=none &&
        written=$((written + 32 * 8192))
}
reaches() { write_some && test "$(level)" = "$1"; }
is_calm() { test "$(level)" = normal; }

# under_pressure LEVEL: write beside busy loops until the mount has that level. One writer never
# pauses, since a mount without requests soon lowers its threads, maybe before status has asked.
under_pressure() {
    local loops=() code
    spawn dd if=/dev/zero of="$M/zeros" bs=8k oflag=dsync status=none
    loops+=("$!") && disown
    for _ in 1 2; do
        spawn setsid taskset -c "$cpu" sh -c 'while :; do :; done'
        loops+=("$!") && disown
    done
    wait_for 60 reaches "$1"
    code=$?
    end_process KILL "${loops[@]}"
    return "$code"
}

# The names of the mount's real-time threads, which are none for a tenth of the time.
has_realtime() {
    write_some
    names=$(awk '$41 == 1 { print $2 }' "/proc/${daemon_of[$M]}"/task/*/stat 2>/dev/null | sort -u)
    [[ $names == *fuse* ]]
}

mkvol "$V" && mount_vol "$V" "$M" -o branch=main,nopriority || bail 'no mount'
is "$(level)" off 'nopriority turns it off'
umount_vol "$M"

mount_in=(taskset -c "$cpu" prlimit --rtprio=0 setpriv --bounding-set -sys_nice)
mount_vol "$V" "$M" -o branch=main || bail 'no mount'
ok 'without the right to real time, threads get short slices' under_pressure short-slice
like "$(pagefs status "$M")" 'priority +(short-slice|normal)' 'status shows the level'
ok 'it ends with the pressure' wait_for 60 is_calm
umount_vol "$M"

# Whether this shell's cgroup, and all above it, can be seen and have no CPU limit.
is_unlimited() {
    local top=/sys/fs/cgroup/cpu path
    path=$(sed -nE 's/^[0-9]+:(.*,)?cpu(,[^:]*)?://p' /proc/self/cgroup)
    test -n "$path" || top=/sys/fs/cgroup path=$(sed -n 's/^0:://p' /proc/self/cgroup)
    test "$(readlink /proc/self/ns/cgroup)" = 'cgroup:[4026531835]' || return
    test -e "$top$path/cgroup.procs" || return
    while test -n "$path"; do
        grep -qs '^[0-9]' "$top$path"/cpu.{max,cfs_quota_us} && return 1
        (($(cat "$top$path/cpu.weight" 2>/dev/null || echo 100) >= 100)) || return
        (($(cat "$top$path/cpu.shares" 2>/dev/null || echo 1024) >= 1024)) || return
        path=${path%/*}
    done
}

if is_unlimited && chrt -f 2 true 2>/dev/null; then
    mount_in=(taskset -c "$cpu")
    mount_vol "$V" "$M" -o branch=main || bail 'no mount'
    reaches() { has_realtime && test "$(level)" = "$1"; }
    ok 'with it, they become real-time threads' under_pressure realtime
    not_ok '... and only they' grep -v 'fuse\|priority' <<<"$names"
    kill9_daemon "$V"
    umount_vol "$M"
    mount_vol "$V" "$M" -o branch=main || bail 'no mount'
    is "$(stat -c %s "$M/file")" "$written" 'after kill -9, all that was written is there'
    umount_vol "$M"
else
    skip 'real-time threads' 'they are not allowed here'
fi

# A namespace hides the cgroups above its own, which may have a CPU limit.
if unshare --cgroup true 2>/dev/null; then
    mount_in=(taskset -c "$cpu" unshare --cgroup)
    mount_vol "$V" "$M" -o branch=main || bail 'no mount'
    reaches() { write_some && test "$(level)" = "$1"; }
    ok 'in a container, threads only get short slices' under_pressure short-slice
    umount_vol "$M"
else
    skip 'a container' 'namespaces are not allowed here'
fi
done_testing
