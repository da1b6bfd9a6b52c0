#!/bin/bash
# tier: full
# sanitizers: yes
# uring: yes
# What Linux adds to POSIX, and the corners of POSIX itself: each case on ext4 first, which shows
# that it asks for what a filesystem does, then on pagefs in both cache modes.
. "$(dirname "$0")/../../lib.sh"
need_mounts

tools=${PAGEFS_TEST_TOOLS:?is set by the Makefile}
v=$T/v m=$T/m

# all_on DIR NAME: every case, in a directory of its own.
all_on() {
    local dir=$1 tool name
    for tool in "$tools"/posix_{linux,edges,edges_data}; do
        while read -r name; do
            mkdir -p "$dir/$name"
            ok "$name, $2" timeout 120 "$tool" "$dir/$name" "$name"
        done < <("$tool" list)
    done
}

mkdir "$T/ext4"
truncate -s 256M "$T/image"
if mkfs.ext4 -q -F -b 4096 "$T/image" 2>"$T/why" && mount -o loop "$T/image" "$T/ext4" 2>>"$T/why"
then
    all_on "$T/ext4" ext4
else
    skip 'the same on ext4' "$(<"$T/why")"
fi

for cache in kernel direct; do
    mkvol "$v.$cache" || bail 'no volume'
    mount_vol "$v.$cache" "$m" -o "branch=main,cache=$cache" || bail 'no mount'
    all_on "$m" "cache=$cache"
    ok "unmounted, cache=$cache" umount_vol "$m"
    ok "all is in order, cache=$cache" pagefs check "$v.$cache"
done

# ---- files without a name, and a crash -----------------------------------------------------------

need python3
mount_vol "$v.kernel" "$m" -o branch=main || bail 'no mount'
# Two files without a name, one of which gets one; both are synced, then the daemon is killed.
spawn python3 -c "
import os, time
fds = [os.open('$m', os.O_TMPFILE | os.O_RDWR, 0o600) for _ in range(2)]
for fd in fds:
    os.write(fd, b'kept' * 1000)
    os.fsync(fd)
os.link(f'/proc/self/fd/{fds[0]}', '$m/named', src_dir_fd=0)
os.fsync(os.open('$m', os.O_RDONLY))
open('$T/ready', 'w').close()
time.sleep(600)"
ok 'files without a name are made' wait_for 60 test -e "$T/ready"
ok 'a kill' crash_and_mount "$v.kernel" "$m" -o "branch=main,log=$T/log"
cmp "$m/named" <(printf 'kept%.0s' {1..1000})
is $? 0 'the one that got a name is there'
like "$(<"$T/log")" 'removed 1 files' 'the other was removed'
ok 'unmounted' umount_vol "$m"
outputs 'nothing is left over' 0 bash -c "pagefs check '$v.kernel' >/dev/null; echo \$?"

done_testing
