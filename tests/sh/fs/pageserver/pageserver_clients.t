#!/bin/bash
# tier: full
# What a pageserver does for its clients: those that behave badly harm nobody, a state that one
# reads isn't collected, and when it is told to end, nobody is left without an answer.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq
bad=$PAGEFS_TEST_TOOLS/badclient

ps_extra=(-o 'memtable=1,flush_journal=1')
served_plain_up && elsewhere m branch=main || bail 'nothing to test'
declare -A lsn
for state in first second third; do
    head -c 3M /dev/urandom >"$T/$state"
    dd if="$T/$state" of="$T/m/file" bs=1M conv=notrunc,fsync status=none
    lsn[$state]=$(pagefs status --json "$T/m" | jq -r '.branches[0].store.head')
done
umount_vol "$T/m" # a writer reads a state, too
ok 'a reader of the past' elsewhere past "branch=main,lsn=${lsn[second]},cache=direct,nodiskcache"
reads_on() { cmp "$T/second" "$T/past/file"; }

# ---- bad clients ---------------------------------------------------------------------------------

ok 'calls that make no sense are answered' timeout 300 "$bad" "$ps_address" nonsense
ok 'garbage ends a connection' "$bad" "$ps_address" garbage
ok 'so does a message of 2 GiB' "$bad" "$ps_address" oversized
sent() { json_of .pageserver.sent_bytes pagefs status "$v"; }
before=$(sent)
for how in deaf slow; do
    spawn "$bad" "$ps_address" $how
    ok "a $how client asks for 4 GiB" wait_for 60 grep -q ready "$T/spawn.$!.log" ||
        diag "$(<"$T/spawn.$!.log")"
done
ok 'others are served meanwhile' reads_on
ok '... and no answers pile up in memory' test $(($(sent) - before)) -lt $((200 << 20))

# ---- history is collected under a reader ---------------------------------------------------------

ok 'no history is to be kept' pagefs retention -V "$v" -t 0
is_collected() {
    sleep 1 # the pageserver may still keep it for a mount that has left
    reads_on || touch "$T/wrong"
    pagefs gc --now -V "$v" && ! pagefs diff -V "$v" "main@${lsn[first]}" main
}
ok 'a state that nobody reads is collected' wait_for 300 is_collected
fails 32 'no longer kept|is kept' '... and refused' elsewhere gone "branch=main,lsn=${lsn[first]}"
ok 'the one that is read is not' reads_on
not_ok '... and was right all the time' test -e "$T/wrong"
umount_vol "$T/past"

# ---- draining ------------------------------------------------------------------------------------

refuses() { ! (: <"/dev/tcp/${ps_address/://}"); }
wait_for 120 refuses | "$bad" "$ps_address" late >"$T/late" 2>&1 &
late=$!
wait_for 60 grep -q ready "$T/late"
kill -TERM "$ps_pid"
wait $late
like "$(<"$T/late")" 'it is ending' 'SIGTERM: a client that was about to call is sent elsewhere'
wait "$ps_pid"
is $? 0 '... and those that never read do not keep the pageserver from ending'
ok 'the volume is clean' pagefs check "$v"
done_testing
