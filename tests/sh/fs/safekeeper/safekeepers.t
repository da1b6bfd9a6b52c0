#!/bin/bash
# tier: quick
# sanitizers: address
# A volume on three safekeepers: the machine with the mount may burn down, the one that takes over
# has every byte that an fsync returned for, the old one is put out; and safekeepers come and go.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need pagefs-safekeeper jq md5sum

declare -A sk_id sk_port # number -> process, port

start_sk() {
    local n=$1
    shift
    sk_port[$n]=${sk_port[$n]-$(free_port)}
    spawn pagefs-safekeeper --data-dir "$T/sk$n" --id "$n" --listen "127.0.0.1:${sk_port[$n]}" "$@"
    sk_id[$n]=$!
    wait_for 60 listens_or_ended "$n" && alive "${sk_id[$n]}"
}
listens_or_ended() { (: <"/dev/tcp/127.0.0.1/${sk_port[$1]}") || ended "${sk_id[$1]}"; }
address() { echo "127.0.0.1:${sk_port[$1]}"; }
kill_sk() {
    local n
    for n in "$@"; do end_process KILL "${sk_id[$n]}"; done
}

# Writes and syncs what it says, in the background; its id is in $!.
write_synced() { spawn dd if=<(printf '%s\n' "$2") of="$1" conv=fsync status=none; }
sums() { (cd "$1" && find . -type f ! -name '.pagefs*' -print0 | sort -z | xargs -0 md5sum); }

# comes_to WANTED NAME COMMAND…: it prints that, sooner or later. A safekeeper that no quorum needs
# may be behind, and one that is busy with its disk is called missing.
comes_to() {
    wait_for 60 has_printed "$1" "${@:3}"
    is "$out" "$1" "$2"
}
has_printed() { run "${@:2}" && test "$out" = "$1"; }

for n in 1 2 3; do ok "safekeeper $n starts" start_sk "$n" || bail 'no safekeeper'; done
three=$(address 1)+$(address 2)+$(address 3)

# ---- becoming replicated -------------------------------------------------------------------------

vol=$T/vol mnt=$T/mnt main=$T/mnt/branches/main
mkvol "$vol"
mkdir "$mnt"
mount_vol "$vol" "$mnt" || bail 'the volume mounts'
cp -r "${PAGEFS_BIN%/*}/bin/." "$main/" # while it is a local one
umount_vol "$mnt"
run timeout 60 mount.pagefs "$T/empty" "$mnt" -o "safekeepers=$three"
is "$code" 32 'safekeepers that have no volume'
like "$err" 'make one with mkfs.pagefs .*have no such volume' '... say what to do'
fails 32 'needs an answer from all' 'not all of the safekeepers are there' \
    timeout 60 mount.pagefs "$vol" "$mnt" -o "safekeepers=$(address 1)+127.0.0.1:1"
ok 'a local volume becomes a replicated one' \
    mount_vol "$vol" "$mnt" -o "safekeepers=$three,log=$vol.log" ||
    bail 'nothing to test'
mkdir "$main/dir"
for i in $(seq 50); do echo "$i" >"$main/dir/$i"; done
run pagefs branch create dev -V "$vol"
is "$code" 0 'a branch is made'
echo dev >"$mnt/branches/dev/only-here"
sync -f "$mnt" "$main"/dir/* "$main/dir" "$mnt/branches/dev/only-here"
sums "$main" >"$T/main.sums"

comes_to '[true,3]' 'status --json tells of the quorum' \
    json_of '.replication | [.quorum, (.safekeepers | length)]' pagefs status -V "$vol"
run pagefs status -V "$vol"
like "$out" "quorum +ok" 'status says that it is there'
says "1 +$(address 1) +online" 'safekeeper list, for people' pagefs safekeeper list -V "$vol"
listed() { pagefs safekeeper list -V "$1" -H | cut -f1-3 | tr '\t' ' '; }
comes_to "$(for n in 1 2 3; do echo "$n $(address "$n") there"; done)" 'safekeeper list' \
    listed "$vol"
comes_to '[0,1,2]' 'safekeeper list --json has the branches' \
    json_of '.safekeepers[0].volume.branches | map(.branch) | sort' \
    pagefs safekeeper list -V "$vol" --verbose
most=$(find "$T" -type d -path '*/volumes/*/2' -exec du -sk {} + | sort -n | tail -n1 | cut -f1)
ok 'one with a few bytes takes little there' test "$most" -lt 1000

# ---- an fsync and the quorum ---------------------------------------------------------------------

kill_sk 2
write_synced "$main/one-missing" one
ok 'one of three may be missing' wait_for 60 ended $!
kill_sk 3
write_synced "$main/two-missing" two
waiting=$!
ok 'two missing are said to be' wait_for 60 grep -q 'there is no quorum' "$vol.log"
ok 'an fsync waits for them' alive "$waiting"
is "$(<"$main/one-missing")" one 'reads go on'
start_sk 2
ok '... until one is back' wait_for 60 ended "$waiting"
run timeout 60 pagefs safekeeper remove -V "$vol" 1
is "$code" 1 'the healthy one is not removed in place of the one that is missing'
like "$err" 'nothing was changed: .* 1 of 2 answer' '... which would leave too few'
start_sk 3

# ---- the machine burns down ----------------------------------------------------------------------

sync "$main"/*-missing
sums "$main" >"$T/main.sums"
kill9_daemon "$vol"
umount_vol "$mnt"
mkdir "$T/backup" && kill_sk 2 && kill_sk 3
fails 32 'may lack its last commits.*ro,offline' 'a reader that cannot fetch the last commits' \
    mount.pagefs "$vol" "$mnt" -o ro
ok '... must ask for what is there' mount_vol "$vol" "$mnt" -o ro,offline && umount_vol "$mnt"
tells 4 'may lack later commits' '... and its backup is incomplete' \
    pagefs backup create "$vol" "file://$T/backup"
start_sk 2 && start_sk 3
mv "$vol" "$T/old" # it comes back later
other=$T/other mnt2=$T/mnt2
mkdir "$mnt2"
ok 'an empty directory takes over' \
    timeout 60 pagefs takeover -o "safekeepers=$three,log=$other.log" "$other" "$mnt2"
adopt "$(daemon_pid "$other")"
daemon_of[$mnt2]=$(daemon_pid "$other")
is "$(sums "$mnt2/branches/main")" "$(<"$T/main.sums")" 'every byte is there'
umount_vol "$mnt2"
not_ok 'a branch that nobody has used there is not there yet' test -e "$other/branches/2"
is "$(pagefs cat -V "$other" dev:only-here)" dev '... and is read without a mount all the same'
ok '... the volume is whole' pagefs check "$other"
ok 'mounted again' mount_vol "$other" "$mnt2" -o "log=$other.log"
is "$(cat "$mnt2/branches/dev/only-here")" dev 'and the other branch'
echo new >"$mnt2/branches/main/new" && sync "$mnt2/branches/main/new"

run timeout 60 mount.pagefs "$T/old" "$mnt"
is "$code" 32 'while it writes the old one is refused'
like "$err" 'another mount at 127\.0\.0\.1:[0-9]+ writes to the volume' '... and told where it is'
ok 'but can take over' mount_vol "$T/old" "$mnt" -o "takeover,log=$T/old.log"
is "$(cat "$main/new")" new 'and has what the other one wrote'
write_synced "$mnt2/branches/main/late" late
ok 'the other one is fenced' wait_for 20 grep -q 'has taken over' "$other.log"
wait_for 60 ended $!
fails 1 'Read-only' 'nothing can be written there' bash -c "echo x >'$mnt2/branches/main/x'"
is "$(cat "$mnt2/branches/main/new")" new 'but read'
run pagefs status -V "$other"
like "$out" 'FENCED +(branch id 1 takes|nothing can be written).*: another writer' \
    '... as status says'
not_ok 'what it wrote last is nowhere' test -e "$main/late"
umount_vol "$mnt2"

ok 'a crash and a mount on the same machine' crash_and_mount "$T/old" "$mnt"
is "$(cat "$main/new")" new '... has everything'

# ---- what is deleted ----------------------------------------------------------------------------

# has_journal N BRANCH: is it on the disk of safekeeper N?
has_journal() { compgen -G "$T/sk$1/volumes/*/$2/journal" >"$T/.out"; }
no_journal() { ! has_journal "$@"; }
run pagefs branch create gone -V "$T/old"
echo gone >"$mnt/branches/gone/file" && sync "$mnt/branches/gone/file"
id=$(pagefs branch list -V "$T/old" --json | jq '.branches[] | select(.name == "gone") | .id')
comes_to 3 'a branch is on the safekeepers' \
    json_of "[.safekeepers[].volume.branches[] | select(.branch == $id)] | length" \
    pagefs safekeeper list -V "$T/old" --verbose
kill_sk 3
ok 'it is deleted' pagefs branch delete gone -V "$T/old"
for n in 1 2; do ok "its journal is not on $n any more" wait_for 60 no_journal "$n" "$id"; done
has_journal 3 "$id"
is $? 0 'but on 3, which did not hear of it'
export PAGEFS_FAILPOINT=safekeeper-unmarked
start_sk 3
unset PAGEFS_FAILPOINT
ok '... and does when it is back: is killed as it begins to remove it' \
    wait_for 60 ended "${sk_id[3]}"
start_sk 3
ok '... and goes on when it is back again' wait_for 60 no_journal 3 "$id"
ok "another's is" has_journal 1 1

# ---- safekeepers come and go ---------------------------------------------------------------------

start_sk 4
start_sk 5
run timeout 60 pagefs safekeeper add "$(address 4)" -V "$T/old" -H
is "$(cut -f1 <<<"$out" | sort | xargs)" '1 2 3 4' 'safekeeper add'
run timeout 60 pagefs safekeeper remove 1 -V "$T/old" -H
is "$(cut -f1 <<<"$out" | sort | xargs)" '2 3 4' 'safekeeper remove'
umount_vol "$mnt"
mount_vol "$other" "$mnt2" || bail 'the directory that knows the former ones mounts'
run pagefs branch create fresh -V "$other"
id=$(pagefs branch list -V "$other" --json | jq '.branches[] | select(.name == "fresh") | .id')
echo fresh >"$mnt2/branches/fresh/file" && sync "$mnt2/branches/fresh/file"
ok 'there a new branch begins with who they are now' wait_for 60 has_journal 4 "$id"
no_journal 1 "$id"
is $? 0 '... and with nobody else'
umount_vol "$mnt2"
mount_vol "$T/old" "$mnt" -o "log=$T/old.log" || bail 'the volume mounts'
kill_sk 1
run timeout 60 pagefs safekeeper replace 2 "$(address 5)" -V "$T/old" -H
is "$(cut -f1 <<<"$out" | sort | xargs)" '3 4 5' 'safekeeper replace'
kill_sk 2
end_process KILL "${sk_id[3]}"
rm -rf "$T/sk3" # it has lost its disk
start_sk 3
state_of() { listed "$T/old" | awk -v n="$1" '$1 == n { print $3 }'; }
comes_to stranger 'one that lost its disk is a stranger' state_of 3
in_status() { pagefs status "$T/old" | awk '/^  3 / { print $3 }' | tr -d ,:; }
comes_to stranger '... in the status, too' in_status
run timeout 60 pagefs safekeeper replace 3 "$(address 3)" -V "$T/old" -H
is "$(cut -f1-3 <<<"$out" | sort | grep -c there)" 3 'it comes back by replace'
write_synced "$main/after" after
ok 'and all goes on' wait_for 60 ended $!
sync "$main"/*
sums "$main" >"$T/main.sums"
umount_vol "$mnt"
run pagefs safekeeper list -V "$T/old" -H
is "$(cut -f1 <<<"$out" | sort | xargs)" '3 4 5' 'safekeeper list without a mount'
fails 1 'only a mount can write' 'without a mount nothing is changed' \
    pagefs branch create x -V "$T/old"
run pagefs branch list -V "$T/old" -H
like "$out" main 'but read'
ok 'and checked' pagefs check "$T/old"
ok 'the new ones alone bring it back' \
    mount_vol "$T/third" "$mnt" -o "safekeepers=$(address 4)+$(address 5),log=$T/third.log"
is "$(sums "$main")" "$(<"$T/main.sums")" 'every byte is there'

# ---- what they don't have ------------------------------------------------------------------------

part=$T/part mnt3=$T/mnt3
mkvol "$part"
mkdir "$mnt3" "$T/n"
mount_vol "$part" "$mnt3" -o memtable=1,flush_journal=4 || bail 'the volume mounts'
head -c 5000000 /dev/urandom >"$mnt3/branches/main/early" && sync "$mnt3/branches/main/early"
layers() { compgen -G "$part/branches/1/layers/*" >"$T/.out"; }
ok 'a local volume has layers' wait_for 60 layers
umount_vol "$mnt3"
# Only a pageserver gives safekeepers to such a volume.
spawn pagefs-pageserver "$part" --listen "127.0.0.1:$(free_port)" -o "safekeepers=$(address 5)"
wait_for 60 grep 'is served at' "$T/spawn.$!.log" && end_process TERM $!
ok '... and gets a safekeeper' mount_vol "$part" "$mnt3" -o "safekeepers=$(address 5)"
uuid=$(pagefs status -V "$part" --json | jq -r .uuid)
run timeout 60 pagefs takeover -o "safekeepers=$(address 5),volume-uuid=$uuid" "$T/part2" "$T/n"
is "$code" 32 'where the layers are missing nobody takes it over'
like "$err" 'only have the journal of branch number 1 from LSN [0-9A-F/]+ on' '... and is told why'
write_synced "$mnt3/branches/main/x" x
ok '... nor puts anybody out' wait "$!"
umount_vol "$mnt3"

# ---- one that is full ----------------------------------------------------------------------------

start_sk 6 --quota 2M || fail 'no safekeeper with a quota'
mkvol "$T/small"
mount_vol "$T/small" "$mnt3" -o "safekeepers=$(address 6)" || fail 'no volume on it'
began=$SECONDS
spawn dd if=/dev/urandom of="$mnt3/branches/main/much" bs=1M count=20 conv=fsync status=none
waiting=$!
says_full() { pagefs status -V "$T/small" >"$T/.full" && grep -q 'full.*no room' "$T/.full"; }
ok 'a safekeeper that has no room is said to have none' wait_for 60 says_full
like "$(<"$T/.full")" 'quorum +MISSING' '... and to be missing'
spawn pagefs branch create waits -V "$T/small"
creating=$!
ok '... who waits for it is told' \
    wait_for 60 grep -q 'waiting for the mount' "$T/spawn.$creating.log"
sent=$(json_of '.replication.safekeepers[0].sent_bytes' pagefs status -V "$T/small")
ok '... and it is only probed, with one record at a time' \
    test "$((sent >> 20))" -le $((22 + SECONDS - began))
kill_sk 6
start_sk 6 --quota 0 || fail 'no safekeeper without'
ok '... with more room all goes on' wait "$waiting"
ok '... and who was told goes on, too' wait "$creating"

kill9_daemon "$T/small" # all of its journal is to be replayed, which writes layers on the way
umount_vol "$mnt3"
export PAGEFS_FAILPOINT=layer-written:3
prints 1 'signal 9' 'killed while a long journal is replayed' \
    mount_vol "$T/small" "$mnt3" -o flush_journal=1
unset PAGEFS_FAILPOINT
ok '... it is replayed again' mount_vol "$T/small" "$mnt3" -o flush_journal=1
is "$(stat -c %s "$mnt3/branches/main/much")" 20971520 '... and all is there'

umount_vol "$mnt3"
kill_sk 6
unset "sk_port[6]" # it moves
start_sk 6 || fail 'no safekeeper'
ok 'a safekeeper has moved, and the mount is told where to' \
    mount_vol "$T/small" "$mnt3" -o "safekeepers=$(address 6)"
run timeout 60 pagefs safekeeper add "$(address 5)" -V "$T/small" -H
is "$(cut -f1,3 <<<"$out" | sort | xargs)" '5 there 6 there' '... where it still is after a change'
umount_vol "$mnt3"

# ---- an end without a quorum ---------------------------------------------------------------------

need_postgres
pg_init "$main/pg" --no-sync --wal-segsize=1 || bail 'no cluster'
mkdir "$T/slow"
cat >"$T/slow/postgres" <<EOF
#!/bin/sh
case "\$*" in --version | *' -C '*) exec '$PGBIN/postgres' "\$@" ;; esac
exec sleep 1000
EOF
chmod +x "$T/slow/postgres"
spawn pagefs psql -V "$T/third" --pg-bindir "$T/slow" main -c ''
psql=$!
wait_for 60 pgrep -P "$psql" -x sleep >"$T/.out" || fail 'psql starts a server'

kill_sk 3 4
write_synced "$main/lost" lost
waiting=$!
wait_for 60 test -s "$main/lost"
kill -TERM "$psql"
ok 'psql, with a branch to delete, is ended by a signal' wait_for 60 ended "$psql"
like "$(<"$T/spawn.$psql.log")" 'is left behind, and expires within the hour' \
    '... and says what is left'
spawn pagefs psql -V "$T/third" main -c ''
asking=$!
ok 'psql says that it waits for the mount' \
    wait_for 60 grep -q 'waiting for the mount' "$T/spawn.$asking.log"
kill -TERM "$asking"
ok '... and is ended by a signal' wait_for 60 ended "$asking"
daemon=$(daemon_pid "$T/third")
kill -TERM "$daemon"
ok 'SIGTERM ends it, though there is no quorum' wait_for 60 ended "$daemon"
ok '... and whoever waited' wait_for 60 ended "$waiting"
like "$(<"$T/third.log")" 'dropped' 'and the log says what is lost'

spawn mount.pagefs -f "$T/third" "$mnt" # it waits for its quorum
waiting=$!
ok 'a mount that waits says for whom' \
    wait_for 60 grep -q "missing:.*$(address 4)" "$T/spawn.$waiting.log"
kill -INT "$waiting"
ok '... and is ended by a signal' wait_for 60 ended "$waiting"
wait "$waiting"
is $? 8 '... which its exit code says'

spawn pagefs-pageserver "$T/third" --listen "127.0.0.1:$(free_port)"
waiting=$!
ok 'a pageserver waits for its quorum, too' \
    wait_for 60 grep -q "missing:.*$(address 4)" "$T/spawn.$waiting.log"
kill -TERM "$waiting"
wait "$waiting"
is $? 0 '... and has not failed if a signal ends that'

for signal in INT TERM; do
    spawn env --default-signal=INT pagefs psql -V "$T/third" main -c ''
    waiting=$!
    ok 'psql, which mounts it for itself, says for whom it waits' \
        wait_for 60 grep -q "missing:.*$(address 4)" "$T/spawn.$waiting.log"
    kill "-$signal" "$waiting"
    ok "... and is ended by SIG$signal" wait_for 60 ended "$waiting"
    wait "$waiting"
    is $? $((128 + $(kill -l $signal))) '... which its exit code says'
    is "$(grep -c " - fuse.pagefs $T/third " /proc/self/mountinfo)" 0 '... nothing is mounted'
done
done_testing
