#!/bin/bash
# tier: full
# sanitizers: address
# The daemon is killed at each named step of writing layers, merging them and replacing the
# manifest: what an fsync had covered is there, nothing is damaged, and the work goes on.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need sha256sum jq

v=$T/v m=$T/m
options=branch=main,memtable=1,flush_journal=4,log=$v.log
mkvol "$v" || bail 'no volume'

# table N: 8 pages, of which few bytes depend on N. They are kept as deltas: by the write if the
# last ones are still in the journal, else by a merge.
table() { printf "%08d%8184s" "$1" a "$1" b "$1" c "$1" d "$1" e "$1" f "$1" g "$1" h; }

file=0 table_synced=0
# write_file: another file of 1 MiB, durable and noted; the one of 24 before goes.
write_file() {
    file=$((file + 1))
    table "$file" | dd of="$m/table" bs=64k iflag=fullblock conv=notrunc,fsync status=none \
        2>/dev/null || return
    table_synced=$file
    head -c 1048576 /dev/urandom >"$T/new"
    dd if="$T/new" of="$m/$file" bs=128k conv=fsync status=none 2>/dev/null || return
    sha256sum <"$T/new" | sed "s/-/$file/" >>"$T/noted"
    test "$file" -le 24 || rm -f "$m/$((file - 24))" 2>/dev/null
}

# The noted files that weren't removed.
all_there() {
    local sum name bad=0
    while read -r sum name; do
        test "$name" -le $((file - 24)) || test "$(sha256sum <"$m/$name")" = "$sum  -" ||
            { echo "file $name differs" && bad=1; }
    done <"$T/noted"
    name=$((10#$(head -c8 "$m/table")))
    test "$name" -ge "$table_synced" && cmp "$m/table" <(table "$name") ||
        { echo "the table is $name, not $table_synced, or differs" && bad=1; }
    return "$bad"
}

# kill_at STEP: mount, write until the daemon has killed itself there, and see what is left.
kill_at() {
    local step=$1 id end=$((file + 300))
    # A merge may begin, and the daemon end, before mount.pagefs has heard that the mount is ready.
    if ! PAGEFS_FAILPOINT=$step mount_vol "$v" "$m" -o "$options" &&
        ! grep -q 'signal 9' <(tail -n1 "$v.log"); then
        bail "$step: no mount"
    fi
    id=$(daemon_pid "$v")
    while test "$file" -lt "$end" && alive "$id" && mountpoint -q "$m"; do
        write_file || break
    done
    wait_for 180 gone "$id" # merges get only the time that others leave
    ok "$step: the daemon kills itself there" gone "$id"
    umount_vol "$m"
    like "$(tail -n2 "$v.log")" "failpoint ${step%:*}" '... and says so'
    mount_vol "$v" "$m" -o "$options" || bail "$step: no mount after it"
    ok '... and what was synced is there' all_there
    umount_vol "$m"
    ok '... and nothing is damaged' pagefs check "$v"
}

: >"$T/noted"
for step in flush-begins:2 layer-written:2 layer-synced:2 flush-layer-made:2 manifest-written:2 \
    manifest-renamed:2 flush-entered:2 journal-trim-begins:3 journal-trimmed:3 \
    merge-begins merge-layer-made merge-layer-entered merge-entered merge-unlinks:2; do
    kill_at "$step"
done

# ---- collection ----------------------------------------------------------------------------------

# kill_gc STEP: the same while history is collected by hand.
kill_gc() {
    local step=$1
    mount_vol "$v" "$m" -o "$options" || bail "$step: no mount"
    for _ in 1 2 3; do write_file; done
    umount_vol "$m"
    run env "PAGEFS_FAILPOINT=$step" pagefs gc --volume "$v"
    is "$code" 137 "gc, $step: it is killed there"
    mount_vol "$v" "$m" -o "$options" || bail "$step: no mount after it"
    ok '... and what was synced is there' all_there
    umount_vol "$m"
    ok '... and nothing is damaged' pagefs check "$v"
}
ok 'history is to be kept for a second' pagefs retention -t 1s --volume "$v"
for step in merge-begins layer-written merge-layer-made merge-layer-entered manifest-renamed \
    merge-entered merge-unlinks; do
    kill_gc "$step"
done
ok 'what was left is collected' pagefs gc --volume "$v"
mount_vol "$v" "$m" -o "$options" || bail 'no mount'
ok 'the files are there' all_there
is "$(find "$v/branches/1/layers" -type f | wc -l)" \
    "$(pagefs status --json "$v" | jq '.branches[0].store.layers')" \
    'no file of a layer is there that the manifest does not name'
write_file && write_file
ok 'writes find the bases of their deltas in the journal' \
    test "$(pagefs status --json "$v" | jq '.branches[0].store.delta_bases')" -ge 7
umount_vol "$m"
ok 'and nothing is damaged' pagefs check "$v"

done_testing
