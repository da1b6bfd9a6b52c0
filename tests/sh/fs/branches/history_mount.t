#!/bin/bash
# tier: full
# sanitizers: yes
# Mounts of a branch and of states of the past: -o lsn=, time=, snapshot=; the hidden .pagefs/; what
# extended attributes tell; a reset of the branch that is mounted.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3 getfattr

V=$T/vol M=$T/mnt
ok 'a volume is made' mkvol "$V"
ok 'a branch of it is mounted' mount_vol "$V" "$M" -o branch=main,log="$T/log"

told() { getfattr --absolute-names --only-values -n "user.pagefs.$1" "$2" 2>&1; }
pause() { sleep 0.25; }

# ---- .pagefs -------------------------------------------------------------------------------------

mkdir "$M/dir"
echo 1 >"$M/dir/file"
is "$(ls -A "$M")" dir '.pagefs is not listed'
is "$(ls "$M/.pagefs")" $'branches\nsnapshots' '... and is there'
is "$(readlink "$M/.pagefs/branches/main")" ../.. 'the branch itself is a link to the root'
is "$(cat "$M/.pagefs/branches/main/dir/file")" 1 '... that leads there'
is "$(find "$M" | sort)" "$(printf '%s\n' "$M" "$M/dir" "$M/dir/file")" 'find does not find it'
run mkdir "$M/.pagefs"
like "$err" 'File exists' 'the name is taken'
run rmdir "$M/.pagefs"
like "$err" 'not permitted' 'it can not be removed'
run mv "$M/dir" "$M/.pagefs/dir"
like "$err" 'not permitted' '... nor filled'
run mv -T "$M/.pagefs" "$M/other"
like "$err" 'not permitted' '... nor renamed'
run touch "$M/.pagefs/file"
like "$err" 'not permitted' '... nor written to'
ok 'elsewhere the name is free' mkdir "$M/dir/.pagefs"
ok '... also to be removed' rmdir "$M/dir/.pagefs"

ok 'mkdir there makes a branch' mkdir "$M/.pagefs/branches/dev"
echo dev >"$M/.pagefs/branches/dev/dir/file"
is "$(cat "$M/dir/file" "$M/.pagefs/branches/dev/dir/file")" $'1\ndev' '... which is one'
not_ok '... and has no .pagefs of its own' test -e "$M/.pagefs/branches/dev/.pagefs"
ok 'mkdir there makes a snapshot' mkdir "$M/.pagefs/snapshots/first"
at_first=$(told point "$M/.pagefs/snapshots/first")
pause
time_first=$(date -u +%Y-%m-%dT%H:%M:%S.%NZ)
pause
echo 2 >"$M/dir/file"
is "$(cat "$M/.pagefs/snapshots/first/dir/file")" 1 '... which is one'
is "$(cat "$M/.pagefs/snapshots/@$time_first/dir/file")" 1 'states of the past are looked up there'
run rmdir "$M/.pagefs/branches/main"
like "$err" 'Not a directory' 'the branch that is mounted can not be deleted'
mkdir "$M/.pagefs/branches/gone"
ok 'others can' rm -r "$M/.pagefs/branches/gone"

# ---- what extended attributes tell ---------------------------------------------------------------

is "$(told branch "$M/dir/file")" main 'a file tells its branch'
is "$(told branch "$M/.pagefs/branches/dev/dir")" dev '... as does a directory of another'
like "$(told point "$M")" '^main@0/[0-9A-F]+$' 'its newest state'
like "$at_first" '^main@0/[0-9A-F]+$' '... or the one it is in'
is "$(told point "$M/.pagefs/snapshots/first/dir/file")" "$at_first" '... all of a state the same'
before=$(told lsn "$M/dir/file")
is "$(told lsn "$M/.pagefs/snapshots/${at_first/\//-}/dir/file")" \
    "$(told lsn "$M/.pagefs/snapshots/first/dir/file")" 'when it last changed'
echo 3 >"$M/dir/other"
is "$(told lsn "$M/dir/file")" "$before" '... which others do not move'
printf x | dd of="$M/dir/file" conv=notrunc status=none
printf y | dd of="$M/dir/file" conv=notrunc status=none # within a second: the inode stays
not_ok '... but each write does' test "$(told lsn "$M/dir/file")" = "$before"
is "$(told lsn "$M/dir/file")" "$(told point "$M" | cut -d@ -f2)" '... to what is the newest then'
history=$(told history "$M/dir/file")
like "$(head -n1 <<<"$history")" '^0/[0-9A-F]+ 20[0-9-]+T[0-9:.]+Z$' 'a history of LSNs and times'
is "$(sort -r <<<"$history")" "$history" '... newest first'
ok '... each of which can be looked at' ls -d \
    "$M/.pagefs/snapshots/main@$(tail -n1 <<<"$history" | sed 's/ .*//; s,/,-,')"
is "$(told size "$M/.pagefs/snapshots/first")" 8192 'the size of a state: one page'
is "$(told size "$M")" 16384 '... and of the branch, that has got another'
like "$(told size "$M/dir/file")" 'No such attribute' '... only the root knows it'
like "$(told nonsense "$M/dir/file")" 'No such attribute' 'there are no others'
outputs 'they are not listed' '' getfattr -d -m - "$M/dir/file"
run python3 -c 'import os, sys; os.setxattr(sys.argv[1], "user.pagefs.lsn", b"1")' "$M/dir/file"
like "$err" 'PermissionError' '... and can not be set'
run python3 -c 'import os, sys; os.removexattr(sys.argv[1], "user.pagefs.lsn")' "$M/dir/file"
like "$err" 'PermissionError' '... nor removed'

# ---- a reset of what is mounted ------------------------------------------------------------------

ls -lR "$M" >/dev/null # the kernel knows all of it
test ! -e "$M/was-not-there"
echo here >"$M/.pagefs/branches/dev/was-not-there"
rm -r "$M/.pagefs/branches/dev/dir"
mkdir "$M/only-in-main"
reset='{"op":"branch.reset","name":"main","to":"dev","keep_as":"before"}'
exec {open}<"$M/dir/file"
like "$(control "$reset")" 'EBUSY.*of its files are open' 'no reset while files are open'
exec {open}<&-
like "$(control "$reset")" '"kept_as": "before"' 'the branch that is mounted is reset'
is "$(ls -A "$M")" was-not-there 'the root shows what it was reset to'
is "$(cat "$M/was-not-there")" here '... what was known not to be there'
not_ok '... and not what was there' test -e "$M/dir/file"
is "$(cat "$M/.pagefs/branches/before/dir/file")" $'y' 'what was there is kept'
is "$(readlink "$M/.pagefs/branches/main")" ../.. 'the new branch is a link to the root'
echo new >"$M/new"
is "$(cat "$M/.pagefs/branches/main/new")" new 'it is written to'
not_ok '... and not the old one' test -e "$M/.pagefs/branches/before/new"
like "$(control '{"op":"branch.delete","name":"main"}')" 'EBUSY' 'it is not deleted'
control '{"op":"branch.rename","name":"main","to":"trunk"}' >"$T/answer"
is "$(cat "$M/new")" new 'it may be renamed while it is mounted'
is "$(told branch "$M/new")" trunk '... which is seen'
control '{"op":"branch.rename","name":"trunk","to":"main"}' >"$T/answer"

# ---- kill -9 -------------------------------------------------------------------------------------

ok 'the daemon is killed, and the branch mounted again' \
    crash_and_mount "$V" "$M" -o branch=main,log="$T/log"
is "$(ls -A "$M")" $'new\nwas-not-there' 'it is what it was reset to'
is "$(cat "$M/.pagefs/branches/before/dir/file")" $'y' 'the others are there'
run mount.pagefs "$V" "$T/other" -o ro,snapshot=first
mkdir "$T/other"
run mount.pagefs "$V" "$T/other" -o snapshot=first
like "$err" 'in use by pid=.*writable mount has the volume to itself.*snapshots' \
    'a state is not mounted beside it, which says where to look'
ok 'it is unmounted' umount_vol "$M"

# ---- mounts of states ----------------------------------------------------------------------------

# state OPTIONS FILE WANTED NAME
state() {
    mount.pagefs "$V" "$M" -o "$1" 2>"$T/err" || { fail "$4" && diag "$(<"$T/err")" && return 1; }
    is "$(cat "$M/$2")" "$3" "$4"
    run touch "$M/new"
    like "$err" 'Read-only' '... read-only'
    is "$(stat -c %F "$M/.pagefs/branches/before")" directory '... and .pagefs/ is there'
    ok '... unmounted' umount "$M"
}
state snapshot=first dir/file 1 'a snapshot is mounted'
state snapshot=first .pagefs/snapshots/first/dir/file 1 '... and is among the snapshots there, too'
state "branch=before,lsn=${at_first#*@}" dir/file 1 'an LSN of a branch'
state "branch=before,time=$time_first" dir/file 1 'a time'
state branch=before,time=-0s dir/other 3 'how long ago'
state rw,time=-0s,branch=before dir/other 3 'rw makes no difference'
refused() {
    local pattern=$1
    shift
    run mount.pagefs "$V" "$M" -o "$@"
    like "$err" "$pattern" "refused: $*"
}
refused 'only one of' snapshot=first,lsn=0/1
refused 'leave branch out' snapshot=first,branch=main
refused "no branch or snapshot 'nope'" snapshot=nope
refused 'is a branch, not a snapshot' snapshot=main
refused 'not written yet: the head is' lsn=FF/0
refused 'not understood' lsn=x
refused 'its history begins at' time=2001-01-01
refused 'needs a value' time=
ok 'the volume is clean' wait_for 20 pagefs check "$V"

# ---- a thousand branches -------------------------------------------------------------------------

ok 'the volume is mounted' mount_vol "$V" "$M" -o log="$T/log"
many=(b{1..1000})
test -z "${SAN-}" || many=(b{701..800})
(cd "$M/branches" && mkdir "${many[@]}")
is "$(find "$M/branches" -mindepth 1 -maxdepth 1 -name 'b*[0-9]' | wc -l)" ${#many[@]} \
    "${#many[@]} branches are listed"
began_ns=$(date +%s%N)
ls -l "$M/branches" >/dev/null
diag "ls -l of them: $((($(date +%s%N) - began_ns) / 1000000)) ms"
is "$(control status | jq '[.branches[].name | select(test("^b[0-9]"))] | length')" 0 \
    'ls -l opens none of them'
is "$(cat "$M/branches/b777/new")" new 'each is there'
delete_all() { (cd "$M/branches" && rm -r "${many[@]}"); }
ok 'all are deleted' delete_all
ok 'it is unmounted' umount_vol "$M"
ok 'the volume is clean' pagefs check "$V"
done_testing
