#!/bin/bash
# tier: full
# Two machines write different branches of a served volume, and each makes, resets and deletes
# branches: what one was told is saved is in every branch of it, and nobody's branch is taken away.
# A third only reads, and follows a writer.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-pageserver pagefs-safekeeper jq

ok 'a pageserver serves the volume' served_plain_up || bail 'nothing to test'

# on NAME COMMAND…: there
on() { (cd "$T/$1" && "${@:2}"); }
write() { echo "$2" >"$1"; }

# ---- each its own branch -------------------------------------------------------------------------

elsewhere w
ok 'a mount of the whole new volume can use its branch' ls "$T/w/branches/main"
umount_vol "$T/w"
ok 'one machine mounts main' elsewhere a branch=main
write "$T/a/f" first
mkdir -p "$T/a/pg/global" && write "$T/a/pg/PG_VERSION" 17
write "$T/a/pg/global/pg_control" x
write "$T/a/pg/postmaster.pid" 1
ok 'mkdir makes a branch' mkdir "$T/a/.pagefs/branches/dev"
ok 'another machine mounts it' elsewhere b branch=dev
is "$(<"$T/b/f")" first 'it has what was written just before, and never synced'
is "$(ls "$T/b/pg")" $'PG_VERSION\nglobal' 'but not the lock file of a Postgres that runs elsewhere'
write "$T/b/f" dev
write "$T/a/f" main
is "$(<"$T/a/f") $(<"$T/b/f")" 'main dev' 'each writes its own'
ok 'a branch of what the other machine writes' on b pagefs branch create test --from main
is "$(<"$T/a/.pagefs/branches/test/f")" main 'which finds it at once'
ok 'a snapshot' on b pagefs snapshot create before --of dev
is "$(<"$T/a/.pagefs/snapshots/before/f")" dev 'is there for all'
ok 'and deleted by another machine' on a pagefs snapshot delete before
like "$(on a pagefs branch list)" 'test +main' 'branches are listed'
ok 'a branch is renamed' on a pagefs branch rename test trial
ok 'and deleted' rm -r "$T/a/.pagefs/branches/trial"
ok 'for all' test ! -e "$T/b/.pagefs/branches/trial"

# ---- names are current ---------------------------------------------------------------------------

here=$T/a/.pagefs there=$T/b/.pagefs
mkdir "$here/branches/moves" "$here/snapshots/brief"
outputs 'a listing has what was just made elsewhere' brief ls "$there/snapshots"
test -e "$there/snapshots/brief/f" && rmdir "$here/snapshots/brief"
not_ok 'a snapshot that was just deleted elsewhere is gone' test -e "$there/snapshots/brief"
write_behind_reset() (
    cd "$there/branches/moves" && on a pagefs branch reset moves --keep-as retired && write stray 1
)
fails 1 'Stale file handle' 'a working directory leads no write into a retired branch' \
    write_behind_reset
ok 'its path leads to the new one' write "$there/branches/moves/g" new
ok 'the retired one is written by its own name' write "$there/branches/retired/h" old
is "$(cd "$there/branches" && echo moves/[gh] retired/[ghs]*)" 'moves/g retired/h' \
    '... each its own'
write_behind_mv() (cd "$there/branches/moves" && mv "$PWD" "$there/branches/moved" && write g on)
ok 'a working directory follows mv' write_behind_mv
ok 'a machine deletes what it has just written' rm -r "$there/branches/"{moved,retired}
on a pagefs branch create unheard >"$T/.out"
ok '... and what it has not heard of' on b pagefs branch delete unheard

cp "$(command -v pagefs)" "$T/pagefs"
ann() { on b setpriv --reuid nobody --regid nogroup --clear-groups "$T/pagefs" "$@"; }
if ((EUID == 0)); then
    quietly on a pagefs allow @nogroup
    ok 'a grant that was given elsewhere works at once' ann branch create hers
    json '.branches[] | select(.name == "hers").owner' nobody '... in her name' \
        on a pagefs branch list --json
    quietly on a pagefs unallow @nogroup
    fails 1 'Permission denied' 'one that was revoked is refused at once' ann branch delete hers
    rm -r "$here/branches/hers"
fi

# ---- who does what -------------------------------------------------------------------------------

mkdir "$T/a/.pagefs/branches/idle"
sync "$T/b/f"
head=$(json_of '.branches[] | select(.name == "dev").store.head' pagefs status "$T/b")
stages() {
    json_of '.branches[] | select(.name == "dev") | [.written, .committed, .applied]' \
        pagefs cluster status -V "$1" | grep -Fx "[$head,$head,$head]"
}
ok 'cluster status: what another machine wrote reaches each stage' wait_for 60 stages "$T/a"
ok '... the pageserver says the same' stages "$v"
json '[.branches[] | [.name, .writer != null]]' '[["main",true],["dev",true],["idle",false]]' \
    '... and which branches have a writer' pagefs cluster status -V "$T/a" --json
# It waits for the pageserver for a few seconds only.
shown() { pagefs status "$T/a" | grep -E "dev +127.0.0.1:[0-9]+ +$ps_address +${head//\"/} "; }
ok 'status shows it' wait_for 60 shown
kill -STOP "$ps_pid"
says 'NO ANSWER .*no pageserver' '... or that the pageserver hangs' pagefs status "$T/a"
kill -CONT "$ps_pid"

# ---- nobody's is taken away ----------------------------------------------------------------------

fails 32 'branch dev: another mount, at 127.0.0.1:.* -o takeover' 'a branch has one writer' \
    elsewhere c branch=dev
fails 1 "branch 'dev' is in use: another mount" 'and is not deleted meanwhile' \
    on a pagefs branch delete dev
fails 1 "branch 'dev' is in use: another mount" 'nor reset' on a pagefs branch reset dev
write "$T/b/f" 'still mine'
ok 'who writes it goes on' sync "$T/b/f"

ok 'a branch that nobody writes' on a pagefs branch create free --from main
is "$(<"$T/a/.pagefs/branches/free/f")" main '... is looked at by one machine'
ok '... and can be written by another' elsewhere d branch=free
is "$(<"$T/a/.pagefs/branches/free/f")" main '... while the first one looks at it'
fails 1 'Read-only' '... and writes nothing' touch "$T/a/.pagefs/branches/free/f"
write "$T/d/f" changed
write "$T/d/g" new
umount_vol "$T/d"
has() { test "$(cat "$1" 2>&1)" = "$2"; }
ok '... whose changes the first one sees' wait_for 60 has "$T/a/.pagefs/branches/free/f" changed
is "$(<"$T/a/.pagefs/branches/free/g")" new '... and new files'
write_there() { write "$T/a/.pagefs/branches/free/f" back 2>"$T/.err"; }
ok '... and which it can write again' write_there
fails 32 'branch free: another mount, at 127.0.0.1:' '... then it keeps it for itself' \
    elsewhere d branch=free

ok 'takeover moves this branch' elsewhere c branch=dev,takeover
is "$(<"$T/c/f")" 'still mine' 'with all that was saved'
write "$T/b/f" lost 2>/dev/null
fails 1 'Input/output error|Stale file handle' 'whoever had it saves nothing more' sync "$T/b/f"
is_stale() { ! cat "$1" >"$T/.out" 2>&1 && grep -q 'Stale file handle' "$T/.out"; }
ok '... and reads nothing old' wait_for 60 is_stale "$T/b/f"
write "$T/a/f" on
ok 'other branches stay where they are' sync "$T/a/f"
fails 16 'not all that was written is saved: branch dev: [^[:cntrl:]]*$' \
    'unmounting reports what the takeover has cost, and advises no repair' pagefs umount "$T/b"
wait_for 60 ended "${daemon_of[$T/b]}"

free=$T/a/.pagefs/branches/free/f
sync "$free"
exec {old}<"$free"
ok 'takeover moves a branch that another machine wrote in branches/' \
    elsewhere d branch=free,takeover
is "$(<"$T/d/f")" back '... with all that was saved'
write "$T/d/f" theirs
sync "$T/d/f"
# shellcheck disable=SC2016 # Perl's variables
again='seek STDIN, 0, 0; defined sysread(STDIN, $b, 9) or print "$!"'
is_lost() { test "$(perl -e "$again" <&"$old")" = 'Stale file handle'; }
ok '... whose open files are stale there' wait_for 60 is_lost
ok '... while its other branches stay' on a pagefs branch create other
exec {old}<&-
ok '... and once they are closed, it sees what is written now' wait_for 60 has "$free" theirs
fails 1 'Read-only' '... and writes nothing' touch "$free"
umount_vol "$T/d"

ok 'a branch that is reset' on a pagefs branch create again --from main
ok '... to another state' on a pagefs branch reset again --to dev
ok '... is mounted by another machine' elsewhere b branch=again
ok '... while a third one learns of changes' on a pagefs branch create more
test -e "$T/c/.pagefs/branches/more"
write "$T/b/f" again
ok '... and keeps its writer' sync "$T/b/f"
umount_vol "$T/b"
fails 32 'a pageserver .*mount pagefs://' 'the volume itself is mounted by way of its pageserver' \
    mount.pagefs "$v" "$T/b"
is "$(find "$T" -maxdepth 1 -name '*.state.ro-*' | wc -l)" 2 'only mounts have directories'

# ---- a machine that only reads -------------------------------------------------------------------

write "$T/a/gone" x
write "$T/a/f" 'not synced yet'
sync "$T/a/f"
ok 'a read-only mount of a branch that is written' elsewhere r branch=main,ro
is "$(<"$T/r/f")" 'not synced yet' '... shows what was written last'
exec {old}<"$T/r/f"
fails 1 'Read-only' '... and writes nothing' touch "$T/r/f"
mkdir "$T/a/new" && write "$T/a/new/f" new
rm "$T/a/gone"
write "$T/a/f" follows
sync "$T/a/f"
ok '... follows its writer' wait_for 60 has "$T/r/f" follows
is "$(cat "$T/r/new/f") $(ls "$T/r")" "new $(ls "$T/a")" '... in all directories'
is "$(cat <&"$old")" 'not synced yet' '... but for files that were open'
exec {old}<&-
write "$T/a/f" on

# ---- points in time, while another machine writes ------------------------------------------------

head -c 17M /dev/urandom >"$T/a/large" # more than a segment of journal
write "$T/a/f" earlier && sync "$T/a/f"
sleep 0.3 && moment=$(now) && sleep 0.3
wait_for 60 has "$T/r/f" earlier
outputs 'a reader finds the state that it shows by its time, too' earlier \
    cat "$T/r/.pagefs/snapshots/main@$moment/f"
write "$T/a/f" later && sync "$T/a/f"
for name in r c; do
    outputs "mount $name reads a time" earlier cat "$T/$name/.pagefs/snapshots/main@$moment/f"
done
ok '... and the reader goes on following' wait_for 60 has "$T/r/f" later
ok 'a time is mounted' elsewhere t "branch=main,time=$moment"
is "$(<"$T/t/f")" earlier '... as it was'
umount_vol "$T/t"
write "$T/a/f" on

mkdir "$T/a/.pagefs/branches/young" && elsewhere d branch=young
write "$T/d/f" young && sync "$T/d/f"
says 'changed .* f' "a diff just after a branch's first write" on c pagefs diff main young
outputs "a time just after a branch's first write" young cat "$T/a/.pagefs/snapshots/young@-0s/f"
umount_vol "$T/d"
elsewhere t ro,branch=young
spawn sh -c "while dd if='$T/t/large' of=/dev/null bs=64k iflag=direct status=none; do :; done"
reader=$!
ok '... which is deleted, though it was just written, and is being read' \
    on c pagefs branch delete young
ok '... then its reader gets an error, not zeros' wait_for 60 ended "$reader"
umount_vol "$T/t"

# ---- a reader that becomes the writer, and names that move ---------------------------------------

log=$T/c/.pagefs/branches/turns/log
on c pagefs branch create turns >"$T/.out" && elsewhere d branch=turns
write "$T/d/log" one && sync "$T/d/log"
exec {old}<"$log"
echo two >>"$T/d/log" && umount_vol "$T/d"
append() { echo three >>"$log"; }
stat "$log" >"$T/.out"
ok 'a reader appends at once' append
is "$(xargs <"$log")" 'one two three' '... behind what the other machine has written'
exec {old}<&-

sync "$log" && elsewhere t ro,branch=turns
ok '... a mount follows it' wait_for 60 cmp "$log" "$T/t/log"
quietly on c pagefs branch reset turns --discard
ok '... also over a reset that discards' wait_for 60 test ! -e "$T/t/log"
umount_vol "$T/t"

elsewhere s supervise
adopt "$(json_of .supervisor.pid pagefs status "$T/s")"
quietly on s pagefs branch create new
exec {old}>"$T/s/branches/new/f"
ok 'a supervised mount is restarted' pagefs restart "$T/s"
ok '... and knows the branches that were made since its start' eval "echo on >&$old"
exec {old}>&-
pagefs umount "$T/s"

# ---- back in time, in place ----------------------------------------------------------------------

ok 'another snapshot' on a pagefs snapshot create good
write "$T/a/f" bad
ok 'the branch that is mounted is restored' on a pagefs branch restore main --to good
is "$(<"$T/a/f")" on 'and shows what it had'
ok '... also where it is only read' wait_for 60 has "$T/r/f" on
write "$T/a/f" after
ok 'it is written on' sync "$T/a/f"
ok 'and unmounted' umount_vol "$T/a"
ok 'another machine has it at once' elsewhere b branch=main
is "$(<"$T/b/f")" after 'as it was left'
mkdir "$T/b/many"
(cd "$T/b/many" && printf "%0250d\n" {1..11000} | xargs touch)
on b pagefs diff good main --json >"$T/diff"
is "$(jq '[.files[] | select(.path | startswith("many/"))] | length' "$T/diff")" 11000 \
    'a diff of several MB is answered'
umount_vol "$T/b"
umount_vol "$T/c"
umount_vol "$T/r"
done_testing
