#!/bin/bash
# tier: quick
# sanitizers: yes
# A volume whose home is object storage: made there, mounted by one machine after the other, which
# may be lost at any time.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
need_mounts
need jq python3
need_namespace # it hides /var/lib for a while

# ---- made there, and used ------------------------------------------------------------------------

prints 1 'no volume' "nothing is there yet" on a "$T/m"
ok 'made there' mkfs.pagefs "$s"
fails 1 'holds a volume already' 'not twice' mkfs.pagefs "$s"
mkdir "$T/part" && cp "$T/store/volume" "$T/part"
fails 1 "an object 'volume'.*interrupted.* remove that" 'begun by another: what to do' \
    mkfs.pagefs "file://$T/part"
rm "$T/part/volume"
ok '... which helps' mkfs.pagefs "file://$T/part"
ok 'mounted' on a "$T/m" -o branch=main
seq 1 200000 >"$T/m/file" && mkdir "$T/m/d" && ln -s d "$T/m/l" && echo x >"$T/m/d/x"
mkdir "$T/m/.pagefs/snapshots/then" || fail 'a snapshot'
echo later >"$T/m/later"
ok 'unmounted' umount_vol "$T/m"
rm -rf "$T/a"
ok 'another machine mounts it' on b "$T/m" -o branch=main
is "$(sha256sum <"$T/m/file")" "$(seq 1 200000 | sha256sum)" '... and has all of it'
is "$(ls "$T/m") $(cat "$T/m/l/x" "$T/m/later")" 'd
file
l
later x
later' '... names and links'
is "$(ls "$T/m/.pagefs/snapshots/then")" 'd
file
l' '... and its past'

# ---- a machine is lost ---------------------------------------------------------------------------

seq 1 300000 >"$T/m/more" && sync "$T/m/more"
ok 'what is written is sent' wait_for 60 sent "$T/b"
prints 1 'in use' 'in use: nobody takes it by accident' on c "$T/n" -o branch=main
like "$(tail -n1 "$T/c.log")" 'in use.*takeover' '... and that is said'
mkdir "$T/m/.pagefs/branches/late" && echo late >"$T/m/.pagefs/branches/late/late"
ok 'a new branch is sent, too' wait_for 60 sent "$T/b"
echo 'in no root yet' >"$T/m/last" && sync "$T/m/last"
lose b "$T/m"
ok 'taken over' on c "$T/m" -o branch=main,takeover
like "$(<"$T/c.log")" "taken over from the mount on $T/m of .*copies may lack their last writes" \
    '... and said from whom, and what is lost'
is "$(sha256sum <"$T/m/more")" "$(seq 1 300000 | sha256sum)" '... with all that was sent'
is "$(cat "$T/m/.pagefs/branches/late/late")" late \
    '... also what is newer than the first attempt there'
mkdir "$T/m/.pagefs/branches/dev" || fail 'a branch'
echo of-dev >"$T/m/.pagefs/branches/dev/of-dev"

# ---- the old machine comes back ------------------------------------------------------------------

ok 'sent' wait_for 60 sent "$T/c"
ok 'taken over while the other lives' on d "$T/n" -o branch=main,takeover
echo new >"$T/n/new"
fenced() { ! { echo x >"$T/m/x"; } 2>/dev/null; }
ok 'that one is fenced' wait_for 20 fenced
is "$(sha256sum <"$T/m/more")" "$(seq 1 300000 | sha256sum)" '... it can still be read'
umount_vol "$T/m"
is "$(cat "$T/n/.pagefs/branches/dev/of-dev" "$T/n/new")" 'of-dev
new' 'the new one goes on'
umount_vol "$T/n"
like "$(pagefs status "$T/c")" 'LOST: another machine' 'the status of the old machine says so'
export PAGEFS_FAILPOINT=home-owned
prints 1 'signal 9' 'the old machine is killed when it mounts it again' on c "$T/m"
unset PAGEFS_FAILPOINT
ok '... and mounts it' on c "$T/m" -o flush_journal=1
is "$(cat "$T/m/branches/dev/of-dev" "$T/m/branches/main/new")" 'of-dev
new' '... as it is now'

# ---- its objects ---------------------------------------------------------------------------------

head -c 3000000 /dev/urandom >"$T/m/branches/main/random" && sync "$T/m/branches/main/random"
# Not only the first, of 1.5 MB, which may hold nothing but the older files.
has_layer() { find "$T/store" -name '*.delta' -printf '%s\n' | jq -se 'add > 2500000'; }
ok 'a layer is made, and sent' wait_for 60 has_layer
ok 'sent' wait_for 60 sent "$T/c"
ok 'each object is there, and whole' pagefs check --objects "$T/c"
umount_vol "$T/m"
on c "$T/m" && sha256sum "$T/m/branches/main/random" >"$T/.said" || fail 'a layer is read'
umount_vol "$T/m"
ok 'whole' pagefs check "$T/c"
layer=$T/store/$(named "$T/store" | grep -m1 delta)
rm "$layer"
prints 4 'missing.*1 missing' 'a layer is missing' pagefs check --objects "$T/c"
ok '... it is put back from this machine' pagefs check --objects --repair "$T/c"
head -c 1000 "$layer" >"$T/cut" && cp "$T/cut" "$layer"
prints 4 'damaged.*1 damaged' 'it is cut short' pagefs check --objects "$T/c"
ok '... and put back' pagefs check --objects --repair "$T/c"
ok 'whole again' pagefs check --objects "$T/c"
# This comes after the repairs, because machine e may merge the layers that machine c has.
ok 'which layers are read is known' test -s "$T/store/hot"
ok '... and they are fetched where nothing is' on e "$T/m"
is "$(json_of '.bytes > 1000000' pagefs warm "$T/e")" true '... by a command, too'
umount_vol "$T/m"
mkdir "$T/backup"
for command in "check --objects $T/c" "backup create $s file://$T/backup" "warm $T/c"; do
    # shellcheck disable=SC2086 # words
    like "$(on_terminal pagefs $command)" $'^\r[0-9].* of [0-9].*\r\e\\[K[^\r]+\r?$' \
        "${command%% *} shows a terminal how far it is, and takes that away"
done

# ---- from one machine to the next ----------------------------------------------------------------

on c "$T/m" || bail 'no mount'
# umount(2) waits for nobody: while the process stands still nothing of it is sent.
pid=$(daemon_pid "$T/c")
echo last >"$T/m/branches/main/last"
hang "$pid" "$T/store"
mkvol "$T/other" || bail 'no volume'
fails 1 'is not mounted' 'commands for other volumes do not ask a mount that hangs' \
    timeout -s KILL 30 pagefs pg list -V "$T/other"
ok 'unmounted, and nothing is sent yet' python3 -c "
import ctypes
raise SystemExit(ctypes.CDLL(None).umount2(b'$T/m', 0))"
on f "$T/n" &
other=$!
waits() { grep -q "waiting for the mount on $T/m of .*may be leaving $s" "$T/f.log"; }
ok 'another machine waits, and says what for' wait_for 60 waits
# It waits 5 s for that to be announced, which a slow disk may exceed: it stands still until then.
mapfile -t waiter < <(pgrep -f "^mount.pagefs .*local=$T/f,")
kill -STOP "${waiter[@]}"
kill -CONT "$pid"
leaves() { sealed "$T/store/root" | jq -e .writer.leaving; }
wait_for 60 leaves
kill -CONT "${waiter[@]}"
ok '... until all is there' wait "$other"
is "$(cat "$T/n/branches/main/last")" last '... with what was written last'
daemon_of[$T/n]=$(daemon_pid "$T/f")
adopt "${daemon_of[$T/n]}"
umount_vol "$T/n"
is "$(sealed "$T/store/root" | jq .writer.leaving)" true 'who leaves says so as long as it takes'

# ---- mounted again at once, beside a reader ------------------------------------------------------

on reader "$T/r" -o ro || bail 'no reader'
on f "$T/n" || bail 'no mount'
pid=$(daemon_pid "$T/f")
echo again >"$T/n/branches/main/last"
hang "$pid" "$T/store"
python3 -c "import ctypes; ctypes.CDLL(None).umount2(b'$T/n', 0)"
on f "$T/n" &
other=$!
waits() { test "$(find /proc/[0-9]*/fd -lname "$T/f/lock" 2>/dev/null | wc -l)" -gt 1; }
ok 'the next mount waits for the last one' wait_for 60 waits
kill -CONT "$pid"
ok '... until it has ended' wait "$other"
is "$(cat "$T/n/branches/main/last")" again '... with what was written last'
daemon_of[$T/n]=$(daemon_pid "$T/f")
adopt "${daemon_of[$T/n]}"
umount_vol "$T/n"

# ---- a clock that leaps ahead doesn't put readers out --------------------------------------------

faketime=$(compgen -G '/usr/lib/*/faketime/libfaketimeMT.so.1')
if test -z "$faketime"; then
    skip 'a clock that leaps ahead' 'needs the package faketime'
elif ! is_sanitized; then
    leases() { ls "$T/store/readers"; }
    reads() { test -n "$(leases)"; }
    ok 'who reads says so' wait_for 60 reads
    lease=$(leases)
    echo +0 >"$T/clock"
    LD_PRELOAD=$faketime FAKETIME_TIMESTAMP_FILE=$T/clock FAKETIME_NO_CACHE=1 \
        DONT_FAKE_MONOTONIC=1 on f "$T/n" || bail 'no mount'
    echo +1d >"$T/clock"
    echo 1 >"$T/n/branches/main/ahead"
    test "$(stat -c %Y "$T/n/branches/main/ahead")" -gt $(($(date +%s) + 7200)) || bail 'no clock'
    ok '... a writer collects garbage a day ahead' pagefs gc -V "$T/f"
    is "$(leases)" "$lease" '... and still knows of the reader'
    umount_vol "$T/n"
fi
umount_vol "$T/r"

# ---- in this machine's usual directory -----------------------------------------------------------

mkdir "$T/lib" "$T/copy" && mount --bind "$T/lib" /var/lib || bail 'no /var/lib of our own'
mount.pagefs "$s" "$T/m" -o "cache_dir=$T/cache,cache_size=64,log=$T/usual.log" || bail 'no mount'
id=$(daemon_pid "$(readlink "$T/m/local")")
daemon_of[$T/m]=$id
adopt "$id"
echo newest >"$T/m/branches/main/newest"
ok 'who writes to a volume backs it up from its home' pagefs backup create "$s" "file://$T/copy"
is "$(pagefs -V "file://$T/copy" cat main:newest)" newest '... with what was written last'
like "$(pagefs status "$T/f")" "mounted +elsewhere: the mount on $T/m of .* writes to it" \
    'another machine says who writes'
umount_vol "$T/m"
like "$(pagefs status "$T/f")" 'mounted +no, or read-only' '... as long as somebody does'
umount /var/lib

on f "$T/n" || bail 'no mount'
echo newer >"$T/n/branches/main/newer"
ok 'the same from a directory that was named' pagefs backup create "$s" "file://$T/copy"
is "$(pagefs -V "file://$T/copy" cat main:newer)" newer '... with what was written last'

# ---- backups of who was put out, or has lost his past --------------------------------------------

ok 'another takes over' on g "$T/m" -o takeover
echo newest >"$T/m/branches/main/newer"
ok '... and backs up' pagefs backup create "$T/g" "file://$T/copy"
run pagefs backup create "$T/f" "file://$T/copy"
is "$code" 1 'who was put out replaces no backup'
like "$err" 'may be newer' '... and is told why'
is "$(pagefs -V "file://$T/copy" cat main:newer)" newest '... which stays as it is'
umount_vol "$T/n"
umount_vol "$T/m"

s=file://$T/kept
mkdir "$T/kept" "$T/copy2"
pagefs init -q --keep-journal "$s" || bail 'no volume'
on h "$T/m" -o journal_upload_interval=3600 || bail 'no mount'
unsent() { pagefs status -j "$T/h" | jq .home.lag_bytes; }
before=$(unsent)
ok 'a snapshot' pagefs snapshot create -V "$T/h" one
ok '... is to be sent, too' test "$(unsent)" -gt "$before"
seq 1 2000 >"$T/m/branches/main/lost" && sync "$T/m/branches/main/lost"
ok 'backed up with what the home has not' pagefs backup create "$T/h" "file://$T/copy2"
lose h "$T/m"
on i "$T/m" -o takeover || bail 'no mount'
seq 1 2000000 >"$T/m/branches/main/new"
umount_vol "$T/m"
on i "$T/m" || bail 'no mount'
ls "$T/m/branches/main" >/dev/null
ok 'the next backup there is of what counts' pagefs backup create "$T/i" "file://$T/copy2"
umount_vol "$T/m"
not_ok '... and finds no damage where there is none' grep 'journal here is damaged' "$T/i.log"

# ---- a new volume at the URL of a deleted one ----------------------------------------------------

s=file://$T/reused
make_anew() { rm -rf "$T/reused" && mkdir "$T/reused" && mkfs.pagefs -q "$s"; }
make_anew && mount.pagefs "$s" "$T/m" -o "branch=main,log=$T/reused.log" || bail 'no mount'
left=$(readlink "$T/m/.pagefs/local")
echo old >"$T/m/file" && sync "$T/m/file"
kill9_daemon "$left" && umount "$T/m"
make_anew && on j "$T/m" -o branch=main && echo new >"$T/m/file" && umount_vol "$T/m" ||
    bail 'no second volume'
advice="$left holds .* another volume.*remove that directory"
fails 1 "$advice" "a deleted volume's directory isn't read for the new one" \
    pagefs cat -V "$s" main:file
fails 32 "$advice" '... nor mounted' mount.pagefs "$s" "$T/m"
rm -r "$left"
outputs '... and the advice helps' new pagefs cat -V "$s" main:file

done_testing
