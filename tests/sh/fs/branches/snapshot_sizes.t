#!/bin/bash
# tier: quick
# The size that is shown for a snapshot is about what deleting it frees.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3

export PAGEFS_VOLUME=$T/m
MiB=1048576
fill() {
    dd if=/dev/urandom of="$T/m/branches/main/$1" bs=1M count="$2" conv=notrunc status=none
}
# Change a sixteenth of each page.
touch_pages() {
    python3 -c 'import os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
for at in range(0, os.fstat(fd).st_size, 8192):
    os.pwrite(fd, os.urandom(512) + os.pread(fd, 8192 - 512, at + 512), at)' "$T/m/branches/main/$1"
}
snap() { quietly pagefs snapshot create "$@"; }
shown() { pagefs snapshot list -j | jq ".snapshots[] | select(.name == \"$1\") | .unique_bytes"; }
stored() { pagefs gc >/dev/null && pagefs sizes -j | jq '[.branches[].unique_bytes] | add'; }
is_about() { test $(($1 > $2 ? $1 - $2 : $2 - $1)) -le $(($2 / 5 + MiB / 4)); }
# frees NAME KiB: both the estimate, and what deleting the snapshot really frees.
frees() {
    local estimate before real
    estimate=$(shown "$1") && before=$(stored) && pagefs snapshot delete "$1" || return
    real=$((before - $(stored)))
    echo "estimated $estimate, freed $real"
    is_about "$estimate" $(($2 * 1024)) && is_about "$real" $(($2 * 1024))
}

mkvol "$T/v" && mount_vol "$T/v" "$T/m" || bail 'no mount'
fill a 4 && snap first && snap twin && fill a 4 && fill b 2 && snap second
rm "$T/m/branches/main/b"
is "$(shown first) $(shown second)" '0 0' 'a snapshot frees nothing within the retention'
quietly pagefs retention --time 0
ok '... nor if another has the same state' frees twin 0
says 'first .* [34](\.[0-9])? MiB' 'the list shows a size' pagefs snapshot list
says 'first \(snapshot\).* [34](\.[0-9])? MiB' '... and so does the tree' pagefs tree
ok 'overwritten pages count' frees first 4096
ok '... and deleted files' frees second 2048

fill a 4 && snap unflushed && fill a 1
ok '... also before they are in a layer' frees unflushed 1024
fill a 8 && snap base && touch_pages a && snap between && touch_pages a
ok 'a small change frees only its delta' frees between 512
ok "... even for the snapshot that has the delta's base" frees base 512

snap forked && quietly pagefs branch create child --from forked && fill a 4
ok 'what a fork keeps is not freed' frees forked 0
quietly pagefs branch delete child

head_lsn() { pagefs branch list -j | jq -r '.branches[] | select(.default) | .head'; }
quietly pagefs retention --time 1d
early=$(head_lsn) && fill a 3 && fork=$(head_lsn) && fill c 1
quietly pagefs branch restore main --to "main@$fork" --discard
snap early --of "main@$early" && snap at_fork --of "main@$fork" && fill a 2
quietly pagefs retention --time 0
ok 'a snapshot at the fork from a deleted branch keeps what the successor has overwritten' \
    frees at_fork 2048
ok '... and an earlier one what that branch has' frees early 3072
umount_vol "$T/m"
done_testing
