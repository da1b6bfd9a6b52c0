#!/bin/bash
# tier: full
# An archived branch is listed as such, leaves nothing on the disk, and stays so until its files are
# used.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq setfattr

export PAGEFS_VOLUME=$T/m
machine() {
    mount.pagefs "file://$T/store" "$T/m" \
        -o "noatime,local=$T/$1,cache_dir=$T/$1.cache,journal_upload_interval=1s${2-}" ||
        bail 'no mount'
    daemon_of[$T/m]=$(daemon_pid "$T/$1") && adopt "${daemon_of[$T/m]}"
}
archived() { pagefs branch list -j | jq -r '[.branches[] | select(.archived).name] | join(" ")'; }
facts() {
    pagefs tree -j | jq -c '(.branches[1] | {head, horizon}), (.sizes[1] | {files, logical_bytes})'
    stat -c '%a %u %g %h %y' "$T/m/branches/cold"
}
has_left() { test ! -e "$T/$1/branches/2" && test "$(du -sk "$T/$1.cache" | cut -f1)" -lt 2048; }
list_all() {
    pagefs branch list && pagefs tree && pagefs snapshot list && pagefs pg list && pagefs sizes &&
        pagefs status && ls -l "$T/m/branches" &&
        getfattr -n user.pagefs.own_size "$T/m/branches"/* &&
        getfattr -n user.pagefs.role "$T/m/branches"/*
}

mkdir "$T/store" "$T/m" && quietly mkfs.pagefs "file://$T/store"
head -c 6M /dev/urandom >"$T/data"
machine one
date >"$T/m/branches/main/file"
mkdir "$T/m/branches/cold" && cp "$T/data" "$T/m/branches/cold/data"
chown 12:34 "$T/m/branches/cold" && chmod 750 "$T/m/branches/cold"
quietly pagefs snapshot create old --of cold
quietly pagefs branch create child --from cold && quietly pagefs branch create unused
quietly pagefs settings branch_quota_bytes=1G
umount_vol "$T/m"

machine two
ok 'a branch is read through the cache' cmp "$T/data" "$T/m/branches/cold/data"
before=$(facts)
ok '... and archived' wait_for 60 pagefs branch archive cold
ok '... which empties the cache, too' has_left two
quietly pagefs branch archive unused
is "$(archived)" 'cold unused' 'archived branches are listed as such'
says 'cold \(archived\)' '... also in the tree' pagefs tree
umount_vol "$T/m"

# Without its objects, any attempt to fetch the branch fails.
mv "$T/store/branches/2" "$T/away"
machine three ",log=$T/three.log"
is "$(facts)" "$before" 'another machine knows its positions, sizes and root directory'
quietly pagefs branch delete child
ok 'nothing that lists branches fetches it' list_all
umount_vol "$T/m"
ok '... nor does the unmounted status' pagefs status "$T/three"
unlike "$(<"$T/three.log")" 'branches/2' '... or any background task'
mv "$T/away" "$T/store/branches/2"

machine three
mkdir "$T/backup"
ok 'a backup is made' pagefs backup create "$T/m" "file://$T/backup"
ok '... after which it leaves the disk again' wait_for 60 has_left three
layers=$(ls "$T/store/branches/2/layers")
ok 'gc runs' pagefs gc --now
is "$(ls "$T/store/branches/2/layers")" "$layers" '... and writes no layers that have no garbage'
quietly pagefs diff old main
kill9_daemon "$T/three" && umount_vol "$T/m"
machine three
ok '... and so it does after a crash' wait_for 60 has_left three
ok 'its snapshot can be read' cmp "$T/data" "$T/m/snapshots/old/data"
is "$(archived)" 'cold unused' 'all that has left it archived'
umount_vol "$T/m"
ok '... and an unmount leaves nothing of it' has_left three

machine three
ok 'its files can be used' cmp "$T/data" "$T/m/branches/cold/data"
is "$(archived)" unused '... which ends that'
quietly pagefs branch unarchive unused
ok '... as unarchive does' test -z "$(archived)"
setfattr -n user.colour -v blue "$T/m/branches/cold"
wait_for 60 pagefs branch archive cold
mkdir "$T/m/branches/idle" && date >"$T/m/branches/idle/file"
quietly pagefs settings branch_quota_bytes=0
umount_vol "$T/m"
machine three ,archive_after=1s
outputs "its root directory's xattrs are still there" blue \
    getfattr --absolute-names --only-values -n user.colour "$T/m/branches/cold"
wait_for 60 test ! -e "$T/three/branches/5"
is "$(archived)" 'cold idle' 'a branch that is archived automatically is listed, too'
umount_vol "$T/m"

quietly pagefs backup restore "file://$T/backup" "$T/restored"
mount_vol "$T/restored" "$T/m"
ok 'nothing is archived in a directory' test -z "$(archived)"
ok '... which has the data from the backup' cmp "$T/data" "$T/m/branches/cold/data"
umount_vol "$T/m"
done_testing
