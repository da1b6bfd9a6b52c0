#!/bin/bash
# tier: full
# The objects of a deleted branch leave the bucket without `pagefs gc`.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq

export PAGEFS_TEST_GARBAGE_SECONDS=1
machine() {
    mount.pagefs "file://$T/store" "$T/m" \
        -o "local=$T/$1,cache_dir=$T/$1.cache,journal_upload_interval=1s" || bail 'no mount'
    daemon_of[$T/m]=$(daemon_pid "$T/$1") && adopt "${daemon_of[$T/m]}"
}
layers() { find "$T/store/branches" -path "*/$1/layers/*" -type f | grep .; }
is_gone() { date >"$T/m/branches/main/tick" && sync "$T/m/branches/main/tick" && ! layers "$1"; }

mkdir "$T/store" "$T/m" && quietly mkfs.pagefs "file://$T/store"
head -c 1M /dev/urandom >"$T/data"
machine one
for branch in job kept; do
    mkdir "$T/m/branches/$branch" && cp "$T/data" "$T/m/branches/$branch/file"
done
quietly pagefs gc -V "$T/m"
ok 'a branch has layers in the bucket' wait_for 60 layers 2
ok '... is deleted' wait_for 60 pagefs branch delete job -V "$T/m"
ok '... and they go' wait_for 60 is_gone 2
umount_vol "$T/m"
PAGEFS_TEST_GARBAGE_SECONDS=600 machine two
ok "its sibling's stay" cmp "$T/data" "$T/m/branches/kept/file"
garbage() { pagefs status -j "$T/m" | jq .home.garbage_objects; }
for _ in {1..6}; do cp "$T/data" "$T/m/branches/main" && quietly pagefs gc -V "$T/m"; done
ok 'garbage is counted while it waits' test "$(garbage)" -ge 10
quietly pagefs gc --now -V "$T/m"
ok '... but not once it is removed' test "$(garbage)" -lt 5 # another root may have followed
umount_vol "$T/m"
done_testing
