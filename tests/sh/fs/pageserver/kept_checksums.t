#!/bin/bash
# tier: full
# A served writer goes on using its disk cache without calls when it drops a memtable. It never does
# so for a page that has changed, and bases no delta on a version that may be damaged.
# A plain file gets the same operations.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq python3

served_plain_up || bail 'no pageserver'
mkdir "$T/disk" && mount -t tmpfs -o size=256m tmpfs "$T/disk" || bail 'no disk'

here() { elsewhere m "branch=main,cache=direct,flush_journal=1M,cache_dir=$T/disk,cache_size=128"; }
of_store() { json_of ".branches[0].store.$1" pagefs status "$T/m"; }
is_flushed() {
    dd if=/dev/urandom of="$T/m/other" bs=1M count=2 conv=fsync status=none &&
        test "$(of_store flushed_bytes)" -gt "$1"
}
drop_memtable() { wait_for 120 is_flushed "$(of_store head_bytes)" || bail 'no flush'; }
sent() { json_of .pageserver.sent_bytes pagefs status "$v"; }
same_elsewhere() {
    local result=0
    elsewhere reader branch=main,ro,nodiskcache || bail 'no reader'
    cmp "$T/copy" "$T/reader/file" || result=1
    umount_vol "$T/reader"
    return $result
}
same() { cmp "$T/copy" "$T/m/file"; }

here || bail "$(<"$T/m.log")"
head -c 8M /dev/urandom >"$T/copy" && cp "$T/copy" "$T/m/file"
umount_vol "$T/m"
same_elsewhere && quietly pagefs gc -V "$v" && layers=("$v"/branches/1/layers/*) || bail 'no layer'
here && same && umount_vol "$T/m" || bail 'the cache is not filled'
here && same || bail 'the checksums are not fetched'
drop_memtable
drop_memtable
before=$(sent)
ok 'a file is read after its mount has dropped memtables' same
ok '... and its 1,024 checksums are not sent again' test $(($(sent) - before)) -lt 20000

# flip_layer MIB: damage or repair a block in that MiB of the file. The pageserver forgets problems.
flip_layer() {
    ps_kill && flip "${layers[0]}" $(($1 * 1048576 + 500000)) && ps_start || bail 'no flip'
}
overwrite() {
    dd if="$T/copy" of="$T/m/file" bs=8k {skip,seek}=$(($1 * 128)) count=128 \
        conv=notrunc,fsync status=none
}

flip_layer 1
fails 1 'Input/output error' 'another machine meets a damaged block' same_elsewhere
drop_memtable
overwrite 1
ok '... which is mended by overwriting, though the writer has good copies' same_elsewhere
flip_layer 3
drop_memtable
overwrite 3
ok '... also when damage is no longer reported' same_elsewhere
same && flip_layer 5 && umount_vol "$T/m" && here || bail 'no new mount'
overwrite 5
ok '... and by a new mount, if it never was' same_elsewhere
for mib in 1 3 5; do flip_layer "$mib"; done
drop_memtable
same || bail 'the checksums are not fetched again'

# change SEED: write, truncate and compare at random
change() {
    python3 - "$1" "$T/copy" "$T/m/file" <<'END'
import os, random, sys
random.seed(sys.argv[1])
files = [os.open(name, os.O_RDWR) for name in sys.argv[2:]]
for _ in range(400):
    at = random.randrange(1024) * 8192
    want, got = (os.pread(fd, 8192, at) for fd in files)
    assert want == got, at
    page = random.choice([random.randbytes(8192), random.randbytes(40) + want[40:], bytes(8192)])
    truncates = at > 7 << 20 and random.random() < 0.1
    for fd in files:
        os.pwrite(fd, page, at)
        if truncates:
            os.ftruncate(fd, at + 100)
# Seven each time, so that the inode's list of 16 truncations overflows after a merge.
for i in range(7):
    for fd in files:
        os.ftruncate(fd, (800 + 7 * int(sys.argv[1]) + i) * 8192)
        os.ftruncate(fd, 8 << 20)
END
}
quietly pagefs retention -V "$v" -t 0 || bail 'history is kept'
# Old copies come back, as if the disk had been too slow for the new ones.
for round in 1 2 3; do
    cp "$T/disk/served/objects" "$T/old"
    ok "round $round: reads among writes and truncations are right" change "$round"
    drop_memtable
    quietly pagefs gc -V "$v" || bail 'no merge'
    dd if="$T/old" of="$T/disk/served/objects" bs=64k conv=notrunc,sparse status=none
    ok '... and so is the file, with outdated copies' same
done
umount_vol "$T/m"
ok 'another machine reads the same' same_elsewhere
umount "$T/disk"
done_testing
