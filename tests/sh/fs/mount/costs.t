#!/bin/bash
# tier: quick
# sanitizers: address
# A fixed load takes a fixed number of the kernel's requests, and reading what it has left gets
# cheaper without a command. tests/unit/fs/store/test_costs.c has the store's counts.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3

# With the volume in memory and no cache in the kernel, no count depends on what is cached.
mkdir "$T/ram" && mount -t tmpfs -o size=2G,mode=755 tmpfs "$T/ram" || bail 'no tmpfs'
v=$T/ram/v m=$T/m
up() { mount_vol "$v" "$m" -o "branch=main,cache=direct,block_cache=1M,flush_journal=$1"; }
count() { json_of "$1" pagefs status "$m"; }
store_has() { test "$(count ".branches[0].store | $1")" = true; }

# each_page fill|update|read: 2,048 pages, in a scattered order
each_page() {
    python3 -c 'import os, random, sys
fd, verb = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT), sys.argv[2]
for n in range(2048):
    at = n * 773 % 2048 * 8192
    noise = random.Random(at).randbytes(1300)
    old, new = noise[:1000].ljust(8192), noise.ljust(8192)
    if verb != "fill":
        assert os.pread(fd, 8192, at) == (old if verb == "update" else new)
    if verb != "read":
        os.pwrite(fd, old if verb == "fill" else new, at)
        os.fdatasync(fd)' "$m/table" "$1"
}

mkvol "$v" && up 64M && each_page fill && quietly pagefs gc -V "$m" && umount_vol "$m" &&
    up 4M || bail 'no table'
ok 'each page is read, changed and synced' each_page update
outputs '... with one request for each call' '[2048,2048,2048]' \
    count '.requests | [.read, .write, .fsync]'
# Whether the kernel asks for an attribute before each write depends on its version.
outputs '... and hardly any others' true count '.requests | del(.getxattr) | add < 3 * 2048 + 200'

head -c 4M /dev/zero | tr '\0' x | dd of="$m/filler" bs=64k iflag=fullblock status=none
ok 'the changes get a run of their own' wait_for 60 store_has '.runs == 2 and .merges == 0'
ok 'the table is read' each_page read
# A merge gets only the time that others leave, so don't wait for its end.
ok '... which starts a merge' wait_for 180 store_has '.merges + .merge_total_bytes > 0'
ok '... and stays the same' each_page read
umount_vol "$m"
done_testing
