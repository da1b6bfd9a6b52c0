#!/bin/bash
# tier: full
# sanitizers: yes
# The directory snapshots/: named states that are listed, and any state that is looked up by its
# LSN, a time, how long ago it was; all of them read-only and unchanging.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3

V=$T/vol M=$T/mnt B=$T/mnt/branches S=$T/mnt/snapshots
ok 'a volume is made' mkvol "$V"
ok 'all of it is mounted' mount_vol "$V" "$M" -o log="$T/log",idle=2

listed() { find "$S" -mindepth 1 -maxdepth 1 -printf '%f\n' | sort | tr '\n' ' '; }
# lsn BRANCH: of its last record, as a path says it.
lsn() {
    control '{"op":"branch.list"}' |
        jq -r --arg name "$1" '.branches[] | select(.name == $name).head' | tr / -
}
# Marks are 100 ms apart: what is written now is told apart from what was before.
pause() { sleep 0.25; }
# missing NAME PATTERN PATH: there is no such file, and the log says why.
missing() {
    local from
    from=$(wc -l <"$T/log")
    run ls -d "$3"
    if [[ $err != *'No such file'* ]]; then
        fail "$1" || diag "$out $err"
    else
        like "$(tail -n +$((from + 1)) "$T/log")" "$2" "$1: not there, and the log says why"
    fi
}

# ---- named ones ----------------------------------------------------------------------------------

mkdir "$B/main/dir"
echo 1 >"$B/main/dir/file"
head -c 1000000 /dev/urandom >"$B/main/random"
cp "$B/main/random" "$T/random"
ok 'mkdir makes a snapshot' mkdir "$S/first"
at_first=$(lsn main)
pause
time_first=$(now)
pause
echo 2 >"$B/main/dir/file"
printf X | dd of="$B/main/random" bs=1 seek=500000 conv=notrunc status=none
rm -r "$B/main/dir"
mkdir "$S/second"
is "$(listed)" 'first second ' 'they are listed'
is "$(cat "$S/first/dir/file")" 1 'what was there then is there'
ok 'also of a file that has changed since' cmp "$S/first/random" "$T/random"
not_ok 'what was gone by then is gone' test -e "$S/second/dir"
is "$(stat -c %h "$S")" 4 'they are counted'
is "$(stat -c '%A %U' "$S")" 'drwxr-xr-x root' 'snapshots/ belongs to the owner of the volume'

cp /usr/bin/id "$B/main/privileged" && cp /usr/bin/id "$B/main/plain"
chown nobody "$B"/main/{privileged,plain} && chmod 4755 "$B/main/privileged"
mkdir "$S/third"
rm "$B/main/privileged" "$B/main/plain"
run as_nobody "$S/third/plain" -u
is "$out" "$(id -u nobody)" 'programs of the past can be run'
fails 1 'Permission denied' 'but none that gave rights, and was taken away' \
    as_nobody "$S/third/privileged" -u
is "$(stat -c %a "$S/third/privileged")" 4755 '... though it is shown as it was'
rmdir "$S/third"

# ---- read-only -----------------------------------------------------------------------------------

readonly_error() {
    local name=$1
    shift
    run "$@"
    like "$err" 'Read-only file system' "read-only: $name"
}
# shellcheck disable=SC2016
readonly_error write bash -c 'echo x >>"$1"' _ "$S/first/dir/file"
readonly_error create touch "$S/first/new"
readonly_error unlink rm -f "$S/first/dir/file"
readonly_error mkdir mkdir "$S/first/new"
readonly_error rename mv "$S/first/dir/file" "$S/first/dir/other"
readonly_error chmod chmod 600 "$S/first/dir/file"
readonly_error truncate truncate -s 0 "$S/first/random"
readonly_error link ln "$S/first/random" "$S/first/link"
readonly_error symlink ln -s x "$S/first/link"
readonly_error setfattr python3 -c 'import os, sys; os.setxattr(sys.argv[1], "user.x", b"1")' \
    "$S/first/random"
is "$(cat "$S/first/dir/file")" 1 'nothing has changed'

# ---- looked up -----------------------------------------------------------------------------------

is "$(cat "$S/main@$at_first/dir/file")" 1 'by LSN'
ok '... all of it' cmp "$S/main@$at_first/random" "$T/random"
is "$(cat "$S/main@$time_first/dir/file")" 1 'by time'
is "$(cat "$S/@$time_first/dir/file")" 1 '... of the default branch, if no name is given'
pause
not_ok 'each name of a state is its own directory' test "$S/main@$at_first" -ef "$S/first"
like "$(ls "$S/main@-0s")" random 'by how long ago'
is "$(listed)" 'first second ' 'what is looked up is not listed'
inodes=$(stat -c %i "$S"/*/random "$B/main/random" | sort)
is "$(uniq <<<"$inodes")" "$inodes" 'no two files of a mount have the same number'
ok 'a branch can be made of one' control \
    "{\"op\":\"branch.create\",\"name\":\"dev\",\"from\":\"main@${at_first/-//}\"}"
is "$(cat "$B/dev/dir/file")" 1 '... and has what was there then'
echo dev >"$B/dev/dir/file"
at_dev=$(lsn dev)
echo later >"$B/dev/dir/file"
is "$(cat "$S/dev@$at_dev/dir/file")" dev 'states of another branch'
is "$(cat "$S/dev@$at_first/dir/file")" 1 '... also from before it left its parent'

# ---- what isn't there ----------------------------------------------------------------------------

missing 'an LSN that is not written yet' 'not written yet: the head is 0/' "$S/main@FF-0"
missing 'a time before the volume' 'its history begins at LSN 0/' "$S/main@2001-01-01T00:00:00Z"
missing 'too long ago' 'its history begins at' "$S/main@-3d"
missing 'an unknown branch' "no branch 'nope'" "$S/nope@-1s"
missing 'what no one understands' 'not understood' "$S/main@yesterday"
missing 'a state of a snapshot' 'is a snapshot' "$S/first@-1s"
not_ok 'an unknown snapshot' test -e "$S/nope"

# ---- deleting, renaming --------------------------------------------------------------------------

ok 'mv renames a snapshot' mv -T "$S/second" "$S/third"
is "$(listed)" 'first third ' 'the new name is listed'
not_ok 'the old one is gone' test -e "$S/second"
run mkdir "$S/main@-1s"
like "$err" 'Invalid argument|File exists' 'a point of time can not be made'
run rmdir "$S/main@$at_first"
like "$err" 'not permitted' '... nor deleted'
run mv -T "$S/main@$at_first" "$S/point"
like "$err" 'not permitted' '... nor renamed'
run mkdir "$S/main"
like "$err" 'File exists' 'a snapshot has no name of a branch'
run rmdir "$B/main"
like "$err" 'not permitted|not empty' 'a branch with snapshots stays'
mkdir "$B/other"
control '{"op":"snapshot.create","name":"of-other","of":"other"}' >"$T/answer"
run rm -r "$B/other"
like "$err" 'not empty' '... also one that is not the default'
control '{"op":"snapshot.hold","name":"of-other","tag":"backup"}' >"$T/answer"
run rmdir "$S/of-other"
like "$err" 'busy' 'a snapshot that is held stays'
control '{"op":"snapshot.unhold","name":"of-other","tag":"backup"}' >"$T/answer"
ok 'no longer held it goes' rmdir "$S/of-other"
ok '... and then the branch' rmdir "$B/other"

exec {open}<"$S/third/random"
ok 'a command deletes a snapshot while a file of it is open' \
    control '{"op":"snapshot.delete","name":"third"}'
ok '... which can be read to its end' cmp "$B/main/random" - <&$open
exec {open}<&-
ls -l "$S/first/" >/dev/null
control '{"op":"snapshot.delete","name":"first"}' >"$T/answer"
not_ok 'what a command deletes is gone at once' test -e "$S/first"
outputs 'none is left' '' listed

# ---- names that mean something else tomorrow -----------------------------------------------------

# A copy is of one state, however long it takes and whatever is written meanwhile.
mkdir "$B/main/many"
for i in {1..50}; do echo 0 >"$B/main/many/$i"; done
change() {
    local n i
    for ((n = 1; n < 100000; n++)); do
        for i in {1..50}; do echo "$n" >"$B/main/many/$i"; done
    done
}
spawn change
changer=$!
for i in 1 2 3; do
    python3 - "$S/@-0s/many" >"$T/copied" <<'PY'
import os, sys, time
for i in range(1, 51):
    with open(f"{sys.argv[1]}/{i}") as f:
        print(f.read(), end="")
    time.sleep(0.01)
PY
    distinct=$(sort -nu "$T/copied")
    # One round of changes is under way in any state: two neighbouring numbers.
    ok "a copy by a relative name is of one state ($i)" \
        test $(($(tail -n1 <<<"$distinct") - $(head -n1 <<<"$distinct"))) -le 1
done
end_process KILL "$changer"

# ---- let go of -----------------------------------------------------------------------------------

views() { control status | jq '.views | length'; }
no_view_is_open() { test "$(views)" = 0; }
uses_a_view() { cat "$S/main@$at_first/dir/file" >/dev/null && ! no_view_is_open; }
ok 'a view that is used is open' wait_for 10 uses_a_view
stand() { cd "$S/main@$at_first/dir" && exec sleep 1000; }
spawn stand
stands=/proc/$!/cwd
wait_for 60 grep -qx sleep "/proc/$!/comm" || bail 'nobody stands in it'
ok 'one that is not used for a while is closed' wait_for 30 no_view_is_open
is "$(cat "$stands/file")" 1 '... and found again by who stands in it'
exec {open}<"$stands/file"
ls "$S/main@-0s/" >/dev/null # another one: when that is closed, this one has had its chance
one_view_is_open() { test "$(views)" = 1; }
ok 'one with open files stays open' wait_for 30 one_view_is_open
is "$(control status | jq -r '.views[].lsn')" "${at_first/-//}" '... that one'
exec {open}<&-
ok '... until they are closed' wait_for 30 no_view_is_open

# ---- after a crash -------------------------------------------------------------------------------

mkdir "$S/last"
cp "$B/main/random" "$T/random"
ok 'the daemon is killed, and the volume mounted again' crash_and_mount "$V" "$M" -o log="$T/log"
is "$(listed)" 'last ' 'the snapshots are there'
ok 'and what is in them' cmp "$S/last/random" "$T/random"
is "$(cat "$S/main@$at_first/dir/file")" 1 'so is history'

ok 'it is unmounted' umount_vol "$M"
ok 'the volume is clean' pagefs check "$V"
done_testing
