#!/bin/bash
# tier: quick
# What mount.pagefs refuses, and how a mount ends: signals, umount, a stopped daemon.
# sanitizers: yes
# shellcheck disable=SC2317 # called by name
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3

V=$T/vol M=$T/mnt
mkdir -p "$M" "$T/other"
ok 'a volume is made' mkvol "$V"

# ---- refused -------------------------------------------------------------------------------------

refused() {
    local name=$1 pattern=$2
    shift 2
    run timeout 30 mount.pagefs "$@"
    if test "$code" -gt 0 && test "$code" -lt 124; then
        like "$err" "$pattern" "$name: refused, and says why"
    else
        fail "$name: exit code $code"
    fi
}

refused 'no such volume' 'nowhere' "$T/nowhere" "$M"
refused 'not a volume' 'not a pagefs volume' "$T/other" "$M"
refused 'no such mountpoint' 'nowhere' "$V" "$T/nowhere"
: >"$T/file"
refused 'a file as mountpoint' '[Nn]ot a directory' "$V" "$T/file"
refused 'an unknown option' 'nonsense' "$V" "$M" -o nonsense
refused 'an unknown branch' "no branch 'nope'" "$V" "$M" -o branch=nope
refused 'another sign between safekeepers' "separated by '\+'" "$V" "$M" \
    -o 'safekeepers=127.0.0.1:5454|127.0.0.1:5455'
refused 'a bad value' 'cache=' "$V" "$M" -o cache=maybe
install -d -o nobody "$T/theirs" && ln -s "$T/file" "$T/theirs/link" && mkfifo "$T/theirs/pipe"
ln "$T/file" "$T/theirs/name"
for log in link pipe name; do
    refused "a $log as log in another's directory" 'log file' "$V" "$M" -o "log=$T/theirs/$log"
done
ok 'nothing was mounted by all that' test -z "$(ls -A "$M")"

# ---- in use --------------------------------------------------------------------------------------

ok 'it mounts' mount_vol "$V" "$M" -o branch=main
pid=$(daemon_pid "$V")
refused 'a second writer' "in use by pid=$pid host=" "$V" "$T/other" -o branch=main
like "$(cat "$V/lock")" "pid=$pid" 'the refusal left the lock file alone'
refused 'a reader beside the writer' "pid=$pid" "$V" "$T/other" -o branch=main,ro
ok 'another volume is made' mkvol "$T/vol2"
refused 'a mountpoint in use' 'in use' "$T/vol2" "$M"

# ---- read-only -----------------------------------------------------------------------------------

echo content >"$M/file"
ok 'it is unmounted' umount_vol "$M"
ok 'it mounts read-only' mount_vol "$V" "$M" -o branch=main,ro
spawn_ro=$(pgrep -f "mount.pagefs $V $M" | head -n1)
test -z "$spawn_ro" || { daemon_of[$M]=$spawn_ro && adopt "$spawn_ro"; }
is "$(cat "$M/file")" content 'and reads'
run touch "$M/new"
like "$err" 'Read-only' 'but does not write'
ok 'it is unmounted again' umount_vol "$M"

# ---- a stopped daemon ----------------------------------------------------------------------------

# in_state STATES DIR…: of all these threads or processes (their directories in /proc).
in_state() {
    local states=$1 dir stat
    for dir in "${@:2}"; do
        read -r stat <"$dir/stat" && [[ ${stat##*) } == [$states]* ]] || return 1
    done
}

ok 'it mounts once more' mount_vol "$V" "$M" -o branch=main,nouring
pid=$(daemon_pid "$V")
: >"$M/slow" # who makes it while the daemon is stopped holds up whoever looks for a name, for good
kill -STOP "$pid"
wait_for 60 stands_still "$pid" || bail 'it does not stop'
spawn dd if=/dev/zero of="$M/slow" bs=64k count=64 conv=nocreat,notrunc,fsync
dd=$!
run timeout 1 stat "$M/never-asked-for"
is "$code" 124 'nobody answers while the daemon is stopped'
kill -CONT "$pid"
ok 'everything goes on when it is resumed' wait "$dd"
is "$(stat -c %s "$M/slow")" $((64 * 65536)) 'and is complete'

# ---- ends ----------------------------------------------------------------------------------------

# writer FILE LOG: appends numbered lines, each synced before it is noted outside. It stands in the
# mount: when that is gone, it must not go on in the directory beneath.
writer() {
    local i
    cd "$M" || return
    for ((i = 1; i < 100000; i++)); do
        dd if=<(printf '%08d\n' "$i") of="$1" oflag=append conv=notrunc,fsync status=none \
            2>/dev/null || return 0
        echo "$i" >>"$2" # appended: a kill in between must not empty it
    done
}

# all_there FILE LOG: every line that was noted is in the file, in order, whole.
all_there() {
    local noted
    noted=$(wc -l <"$2")
    test "$noted" -gt 0 && test "$(wc -l <"$1")" -ge "$noted" &&
        cmp <(head -n "$noted" "$1") <(seq -f %08.0f "$noted")
}

under_load() {
    local name=$1 end=$2
    rm -f "$T/noted"
    spawn writer "lines.$name" "$T/noted"
    local id=$!
    wait_for 60 test -s "$T/noted" || bail "$name: the writer does not get anywhere"
        "$end"
    kill "$id" 2>/dev/null # a lazily unmounted filesystem lives as long as somebody stands in it
    wait "$id"
    wait_for 60 ended "$pid" || fail "$name: the daemon is still there"
    umount -l "$M" 2>/dev/null
    ok "$name: it mounts again" mount_vol "$V" "$M" -o branch=main
    pid=$(daemon_pid "$V")
    ok "$name: all that was synced is there" all_there "$M/lines.$name" "$T/noted"
}

term() { kill -TERM "$pid"; }
lazy() { umount -l "$M"; }
killed() { kill -KILL "$pid"; }
under_load SIGTERM term
under_load umount lazy
under_load SIGKILL killed

# umount(2) by itself tells nobody: what was not synced is on disk when the daemon has ended.
echo 'not synced' >"$M/late"
ok 'a bare umount(2)' python3 -c "
import ctypes
raise SystemExit(ctypes.CDLL(None).umount2(b'$M', 0))"
ok '... after which the daemon ends' wait_for 60 ended "$pid"
head=$(printf %016x "$(pagefs status --json "$V" | jq -r '.branches[0].store.head_bytes')")
durable=$(tail -n +2 "$V/branches/1/manifest" | jq -r .durable)
is "$durable" "$head" '... and has synced all there is'
ok '... and it mounts again' mount_vol "$V" "$M" -o branch=main
is "$(cat "$M/late")" 'not synced' '... with what was not synced'

ok 'it is unmounted at the end' umount_vol "$M"
ok 'the volume is clean' pagefs check "$V"

# ---- with requests that wait ---------------------------------------------------------------------

# The kernel is to forget a name in branches/, and waits for those who look for others there, whom
# nobody answers any more once the mount has begun to end.
asked() {
    python3 - "$V/control" "$1" <<'PY'
import socket, sys
s = socket.socket(socket.AF_UNIX)
s.connect(sys.argv[1])
s.sendall(sys.argv[2].encode() + b"\n")
while s.recv(4096):
    pass
PY
}
# The same in two parts: when the mount has read the first, and when the pipe $T/go says so.
asked_late() {
    python3 - "$V/control" "$1" "$T/go" "$T/sent" <<'PY'
import array, fcntl, socket, sys, termios, time
s = socket.socket(socket.AF_UNIX)
s.connect(sys.argv[1])
line = sys.argv[2].encode() + b"\n"
s.sendall(line[:5])
left = array.array("i", [1])
while left[0]:
    fcntl.ioctl(s, termios.TIOCOUTQ, left)
    time.sleep(0.001)
open(sys.argv[3]).readline()
s.sendall(line[5:])
open(sys.argv[4], "w").close()
while s.recv(4096):
    pass
PY
}
all_wait() {
    local id
    for id in "${lookers[@]:1}"; do
        in_state SD "/proc/$id" && test "$(<"/proc/$id/comm")" = stat || return 1
    done
}
mount_vol "$V" "$M" -o branch=main || bail 'it does not mount'
pid=$(daemon_pid "$V")
mkfifo "$T/go"
asked '{"op":"branch.create","name":"gone"}'
stat "$M/.pagefs/branches/gone" >"$T/said" || bail 'no branch'
asked_late '{"op":"branch.delete","name":"gone"}' &
lookers=("$!")
exec {go}>"$T/go"
kill -STOP "$pid"
wait_for 60 stands_still "$pid" || bail 'it does not stop'
for k in {1..40}; do
    stat "$M/.pagefs/branches/none-$k" >"$T/said" 2>&1 &
    lookers+=("$!")
done
wait_for 60 all_wait || bail 'they do not wait'
echo go >&"$go"
wait_for 60 test -e "$T/sent" || bail 'it is not sent'
kill -TERM "$pid"
kill -CONT "$pid"
ok 'SIGTERM among requests about branches' wait_for 60 ended "$pid" ||
    umount -f "$M"
wait "${lookers[@]}"
exec {go}>&-
mount_vol "$V" "$M" || bail 'it does not mount'
not_ok '... one of which it had taken, and did' test -e "$M/branches/gone"
umount_vol "$M"

# ---- names that are no text ----------------------------------------------------------------------

odd=$T/$'mnt\xff'
mkdir "$odd"
mount_vol "$V" "$odd" || bail 'it does not mount'
asked '{"op":"branch.create","name":"odd"}'
umount_vol "$odd"
mount_vol "$V" "$odd" -o branch=odd || bail 'it does not mount'
run pagefs branch delete odd -V "$V"
is "$code" 1 'a refusal that names a directory that is no UTF-8 is one'
like "$err" 'mounted on .*/mnt.xff' '... and says why'
like "$(pagefs status --json "$V" | jq -r .mountpoint)" '/mnt.xff$' '... and status has it'
run pagefs branch create "$(printf '%070000d' 1)" -V "$V"
like "$code $err" '^1 .*too long' 'a request that is too long'
umount_vol "$odd"
ok 'a file is older than 1970' mount_vol "$V" "$M" -o branch=main
touch -d 1960-05-05T01:02:03.25Z "$M/old"
like "$(pagefs ls -l main:old -V "$V")" '1960-05-05T01:02:03.250Z' '... says ls'
umount_vol "$M"
like "$(pagefs ls -l main:old -V "$V")" '1960-05-05T01:02:03.250Z' '... without a mount, too'

# ---- in the foreground ---------------------------------------------------------------------------

spawn mount.pagefs -f "$V" "$M" -o branch=main
pid=$!
ok '-f: it is mounted' wait_for 60 mountpoint -q "$M"
ok '-f: the process is the daemon' test "$(daemon_pid "$V")" = "$pid"
ok '-f: it is unmounted' umount "$M"
wait "$pid"
is $? 0 '-f: it ends with 0'

# ---- without standard streams --------------------------------------------------------------------

# As cron and supervisors start programs: what is logged or printed must not get into the volume.
without_streams() { "$@" <&- >&- 2>&-; }
# What is written takes a new segment of the journal, which is opened after all else.
write_segments() { head -c 20M /dev/zero | tr '\0' x >"$M/long" && sync "$M/long"; }
mkvol "$T/closed" && V=$T/closed
ok 'closed streams: it is mounted' \
    without_streams timeout 120 mount.pagefs "$V" "$M" -o "branch=main,log=$T/log"
adopt "$(daemon_pid "$V")"
ok '... and written to' write_segments
ok '... and unmounted' without_streams pagefs umount "$M"
without_streams mount.pagefs -f "$V" "$M" -o branch=main &
adopt "$!"
ok '... and mounted in the foreground' wait_for 60 mountpoint -q "$M"
ok '... and written to' write_segments
ok '... and unmounted' umount "$M"
ok '... and ends with 0' wait "$!"
ok '... and the volume is clean' pagefs check "$V"
not_ok '... and has nothing of the log' grep -rl 'level=' "$V"

done_testing
