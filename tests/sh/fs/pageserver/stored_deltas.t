#!/bin/bash
# tier: full
# Pages whose bytes have moved are journaled as small deltas, wherever their base is stored. A write
# doesn't wait for a base that is remote.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need jq python3

# Nor does it wait more than a millisecond for a local disk, and the kernel may drop a file from its
# cache at any time. So the files with bases are in memory here.
ram=$T/ram
mkdir "$ram" && mount -t tmpfs -o size=2G,mode=755 tmpfs "$ram" || bail 'no tmpfs'

head -c 2M /dev/urandom >"$T/first"
# prune FILE [PID]: shift most of each page, there and in $T/want. Like a database, read the page
# first; or don't, and stop the process PID meanwhile.
prune() {
    timeout 60 python3 -c 'import os, signal, sys
want, fd = (os.open(name, os.O_RDWR) for name in sys.argv[1:3])
for n in range(256):
    at = n * 77 % 256 * 8192
    page = os.pread(want if sys.argv[3:] else fd, 8192, at)
    page = page[:300] + os.urandom(100) + page[300:-100]
    os.pwrite(fd, page, at), os.pwrite(want, page, at)
    if sys.argv[3:]:
        os.kill(int(sys.argv[3]), signal.SIGSTOP)
os.fsync(fd)' "$T/want" "$@"
}
of_store() { pagefs status --json "$1" | jq ".branches[0].store.$2"; }
journaled() { of_store "$1" payload_bytes; }
is_small() { # MOUNT
    local before
    before=$(journaled "$1")
    prune "$1/file" && test $(($(journaled "$1") - before)) -lt 500000
}
fill() { cp "$T/first" "$1/file" && cp "$T/first" "$T/want" && quietly pagefs gc -V "$1"; }

# ---- in object storage ---------------------------------------------------------------------------

mkdir "$T/store" "$T/m" && quietly mkfs.pagefs "$store"
machine() {
    mount.pagefs "$store" "$T/m" \
        -o "branch=main,cache=direct,local=$ram/$1,cache_dir=$ram/$1.cache" || bail 'no mount'
    daemon_of[$T/m]=$(daemon_pid "$ram/$1") && adopt "${daemon_of[$T/m]}"
}
machine one && fill "$T/m"
quietly pagefs snapshot create -V "$T/m" before && cp "$T/want" "$T/before"
ok 'pages with moved bytes are journaled as deltas' is_small "$T/m"
quietly pagefs gc -V "$T/m" && umount_vol "$T/m"
machine two
ok 'another machine uses bases that it has read from the bucket' is_small "$T/m"
ok '... and reads the result' cmp "$T/want" "$T/m/file"
quietly pagefs branch restore -V "$T/m" main --to before
ok 'a restore brings the old pages back' cmp "$T/before" "$T/m/file"
cp "$T/before" "$T/want"
ok '... which are bases again' is_small "$T/m"
ok '... with the right result' cmp "$T/want" "$T/m/file"
umount_vol "$T/m"

# ---- served --------------------------------------------------------------------------------------

served() { elsewhere "$1" "branch=main,cache=direct,cache_dir=$ram/$1.cache" || bail 'no mount'; }
# A writer takes what the pageserver lacks into its memtable. Reading makes the pageserver catch up.
refill() {
    served a && fill "$T/a" && umount_vol "$T/a" &&
        pagefs cat -V "pagefs://$ps_address" main:file | cmp - "$T/want" || bail 'no file'
}
# The disk cache is written in the background, and is complete once its mount has ended.
served_warm() { served "$1" && cmp "$T/want" "$T/$1/file" && umount_vol "$T/$1" && served "$1"; }
served_plain_up || bail 'no pageserver'
refill
served d
ok 'writes go on while the pageserver with their bases hangs' prune "$T/d/file" "$ps_pid"
kill -CONT "$ps_pid"
ok '... and are right' cmp "$T/want" "$T/d/file"
umount_vol "$T/d"

# The mount still has these deltas in its memtable when the pageserver drops their bases.
elsewhere e branch=main,cache=direct,nodiskcache && quietly pagefs retention -V "$v" --time 1s
for file in "$T/want" "$T/e/file"; do
    for page in 1 200; do echo new | dd of="$file" bs=8k seek=$page conv=notrunc status=none; done
    truncate -s 1M "$file" && truncate -s 2M "$file" && sync "$file"
done
written=$(of_store "$T/e" head_bytes)
is_collected() {
    local horizon
    touch "$T/e/tick" && sync "$T/e/tick" &&
        horizon=$(pagefs gc -j -V "$v" | jq -er '.branches[0].horizon_after') &&
        ((16#${horizon#0/} >= written))
}
ok 'history is collected' wait_for 120 is_collected
ok '... and pages whose bases have gone with it are right' cmp "$T/want" "$T/e/file"
umount_vol "$T/e"

refill
served_warm b || bail 'no disk cache'
ok 'a served mount uses bases from its disk cache' is_small "$T/b"
end_process KILL "${daemon_of[$T/b]}"
umount "$T/b"
served c
ok '... which survives kill -9' cmp "$T/want" "$T/c/file"
umount_vol "$T/c"

# A database writes a page long after it has read it.
refill
served_warm f || bail 'no disk cache'
is_flushed() {
    dd if=/dev/urandom of="$T/f/other" bs=1M count=16 conv=fsync status=none &&
        test "$(of_store "$T/f" flushed_bytes)" -gt "$1"
}
drop_memtable() { wait_for 120 is_flushed "$(of_store "$T/f" head_bytes)" || bail 'no flush'; }
cmp "$T/want" "$T/f/file" && drop_memtable
before=$(journaled "$T/f")
prune "$T/f/file" "$ps_pid"
kill -CONT "$ps_pid"
ok 'bases outlive a memtable that has not changed them' \
    test $(($(journaled "$T/f") - before)) -lt 500000
drop_memtable
prune "$T/f/file" "$ps_pid"
kill -CONT "$ps_pid"
umount_vol "$T/f"
served g
ok '... but not one that has' cmp "$T/want" "$T/g/file"
umount_vol "$T/g"
done_testing
