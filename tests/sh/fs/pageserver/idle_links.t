#!/bin/bash
# tier: full
# Idle branches share their connections and wake-ups: a writer sends all its heartbeats at once,
# and a pageserver's follower sleeps. A busy machine makes fewer wake-ups, not more.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-pageserver pagefs-safekeeper ss

branches=12
served_plain_up && elsewhere m || bail 'no cluster'
for ((i = 0; i < branches; i++)); do
    # The open file keeps the branch open.
    mkdir "$T/m/branches/b$i" && exec {fd}>"$T/m/branches/b$i/file" || bail 'no branch'
    fds+=("$fd")
done

# wakeups PID THREAD: how often it has gone to sleep.
wakeups() {
    grep -lx "Name:.$2" /proc/"$1"/task/*/status 2>/dev/null |
        xargs sed -n 's/^voluntary_ctxt_switches:.//p'
}
# rests PID THREAD MOST: it wakes at most so often in two seconds.
rests() {
    local before after
    before=$(wakeups "$1" "$2") && sleep 2 && after=$(wakeups "$1" "$2") &&
        test -n "$after" && test $((after - before)) -le "$3"
}
ok 'heartbeats wake a writer less than once each' \
    wait_for 60 rests "$(served_pid m)" quorum $((2 * branches - 1))
ok 'a follower sleeps' wait_for 60 rests "$ps_pid" follower 0
keepers=${ps_options#*=}
is "$(ss -Htnp state established dst "${keepers%%+*}" | grep -c "pid=$(served_pid m),")" 1 \
    'a writer has one connection to a safekeeper'

for fd in "${fds[@]}"; do exec {fd}>&-; done
umount_vol "$T/m"
done_testing
