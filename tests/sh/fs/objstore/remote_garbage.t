#!/bin/bash
# tier: full
# Garbage leaves the bucket without `pagefs gc`, however short the mounts are, and status counts it.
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
is_gone() { ! layers "$1"; }

mkdir "$T/store" "$T/m" && quietly mkfs.pagefs "file://$T/store"
head -c 1M /dev/urandom >"$T/data"
machine one
for branch in job kept late; do
    mkdir "$T/m/branches/$branch" && cp "$T/data" "$T/m/branches/$branch/file"
done
quietly pagefs gc -V "$T/m"
ok 'a branch has layers in the bucket' wait_for 60 layers 2
ok '... is deleted' wait_for 60 pagefs branch delete job -V "$T/m"
ok '... and they go, though nothing is written' wait_for 60 is_gone 2
umount_vol "$T/m"
PAGEFS_TEST_GARBAGE_SECONDS=600 machine one
quietly pagefs branch delete late -V "$T/m" && quietly pagefs sync "$T/m"
kill9_daemon "$T/one" && umount_vol "$T/m"
ok 'a mount that is killed leaves garbage' layers 4
is_gone_after_a_short_mount() { machine one && umount_vol "$T/m" && is_gone 4; }
PAGEFS_TEST_GARBAGE_SECONDS=3 ok '... which later mounts remove, however short they are' \
    wait_for 60 is_gone_after_a_short_mount
PAGEFS_TEST_GARBAGE_SECONDS=600 machine two
ok "its sibling's stay" cmp "$T/data" "$T/m/branches/kept/file"
home() { pagefs status -j "$T/m" | jq ".home.$1"; }
counts_each_object() {
    test "$(home stored_bytes)" = \
        "$(find "$T/store"/{branches,refs-*,root-*} -type f -exec cat {} + | wc -c)"
}
for _ in {1..6}; do cp "$T/data" "$T/m/branches/main" && quietly pagefs gc -V "$T/m"; done
ok 'garbage is counted while it waits' test "$(home garbage_objects)" -ge 10
ok "... and is part of the bucket's size" wait_for 60 counts_each_object
says 'it holds [0-9.]+ MiB, of which [1-9][0-9.]* MiB is garbage' 'status shows both' \
    pagefs status "$T/m"
quietly pagefs gc --now -V "$T/m"
# Another root may have followed.
ok '... but not once it is removed' test "$(home garbage_bytes)" -lt 100000
says 'requests: ([1-9][0-9]* (PUT|GET|HEAD|LIST), ){4}[1-9][0-9]* DELETE' \
    'status counts requests by kind' pagefs status "$T/m"
umount_vol "$T/m"
done_testing
