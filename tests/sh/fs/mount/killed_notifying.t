#!/bin/bash
# tier: full
# uring: yes
# A mount is killed while a notification waits in the kernel for requests that are unanswered. The
# process ends, and so does the connection, unless a supervisor has it continued.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq pgrep python3

v=$T/volume m=$T/m file=$T/m/branches/dev/file
mkvol "$v" && mount_vol "$v" "$m" && mkdir "$m/branches/dev" || bail 'no mount'
dd if=/dev/urandom of="$file" bs=1M count=2 conv=fsync status=none
quietly pagefs settings -V "$v" branch_quota_bytes=1M && umount_vol "$m"
refuses() { ! dd if=/dev/zero of="$file" bs=4k seek=100 count=1 conv=notrunc; }

# in_kernel REGEX ID…: a thread of these processes waits there.
in_kernel() {
    local id
    for id in "${@:2}"; do grep -qsE "$1" "/proc/$id/task/"*/stack && return; done
    return 1
}
test -r /proc/self/stack || skip_all 'needs /proc/PID/stack'

# start_caller write|0|1: opens the file and stops. Then it writes two pages directly, or reads one.
start_caller() {
    spawn python3 -Sc 'import mmap, os, signal, sys
writes = sys.argv[2] == "write"
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_DIRECT if writes else os.O_RDONLY)
os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
os.fstat(fd)
os.kill(os.getpid(), signal.SIGSTOP)
if writes:
    os.pwrite(fd, mmap.mmap(-1, 2 * mmap.PAGESIZE), 0)
else:
    os.pread(fd, 1, int(sys.argv[2]) * mmap.PAGESIZE)' "$file" "$1"
    callers+=("$!")
    wait_for 60 stands_still "$!"
}

# block OPTIONS PAGE…: a write is refused, so its pages are to be dropped. But readers have locked
# them meanwhile. The first READ is never answered; with one thread, the second isn't even read.
# With noxattr, the WRITE is the first request that the writer waits for.
block() {
    local what id
    callers=() && : >"$T/log"
    PAGEFS_FAILPOINT=read-unanswered:1:hang mount_vol "$v" "$m" -o "log=$T/log,noxattr,$1" ||
        bail 'no mount'
    daemon=$(daemon_pid "$v")
    child=$(pgrep -P "$daemon")
    supervisor=$(json_of '.supervisor.pid // empty' pagefs status "$v")
    adopt "$child" "$supervisor"
    wait_for 60 refuses || bail 'no write is refused'
    for what in write "${@:2}"; do start_caller "$what"; done
    kill -STOP "$daemon" && wait_for 60 stands_still "$daemon"
    for id in "${callers[@]}"; do
        kill -CONT "$id"
        wait_for 60 in_kernel 'fuse_|filemap_read' "$id"
    done
    kill -CONT "$daemon"
    wait_for 60 in_kernel fuse_reverse_inval "$daemon" "$child" || bail 'no notification waits'
    wait_for 60 grep -q 'this thread hangs' "$T/log" || bail 'no READ hangs'
}

all_ended() {
    local id
    for id in "$daemon" $child "${callers[@]}"; do ended "$id" || return; done
}

# What a failure leaves hanging is ended by force.
is_over() {
    ok "$1" wait_for 30 all_ended || umount -cif "$m"
    fails 1 'not connected' '... and the mount is dead' timeout 30 stat -f "$m"
    umount -ci "$m"
}

for option in rw nouring; do
    block $option,threads=1 0 1
    kill -KILL "$daemon"
    is_over "killed with $option: the process and its callers end"
done

# The kernel fails the READ, which frees the page. If the reader locks it before the notification
# does, it asks again, and no process is left to answer. But that request yields to a signal.
block nouring 0
kill -KILL "$daemon" ${child:+"$child"}
ok 'killed together with its child: the process ends' wait_for 30 ended "$daemon"
kill -KILL "${callers[@]}" 2>/dev/null
is_over '... and the child ends with the callers at the latest'

block supervise,threads=1 0 1
kill -KILL "$supervisor" "$daemon"
is_over 'killed together with its supervisor: they end'

block supervise,threads=1 0 1
kill -KILL "$daemon"
ok 'killed under a supervisor: it is replaced' wait_for 30 all_ended ||
    { umount -cif "$m"; bail 'it hangs'; }
ok '... the request that it had read succeeds' wait "${callers[1]}"
ok '... and the next one' wait "${callers[2]}"

daemon=$(daemon_pid "$v")
adopt "$daemon"
end_process KILL "$(pgrep -P "$daemon")"
mkdir "$m/branches/old"
ok 'only the child is killed: the mount goes on' pagefs branch delete old -V "$v"
ok '... and tells the kernel itself' test ! -e "$m/branches/old"
ok '... and ends' pagefs umount "$m"

done_testing
