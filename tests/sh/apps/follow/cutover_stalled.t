#!/bin/bash
# tier: full
# The source's postmaster hangs during a cut-over: its sessions work, but it takes no connections.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"

production "${logical[@]}"
sql "$port" 'alter role app superuser'
quietly follow --logical "$url?connect_timeout=3" || bail 'no follower'
trust_locally
postmaster=$(head -n1 "$prod/postmaster.pid")

sleeper() { sql "$port" "select pid from pg_stat_activity where query ~ '^select pg_sl'" | grep .; }
# The fence waits for a client's session, which can't end while it is stopped.
stall_behind_fence() {
    spawn "$PGBIN/psql" -p "$port" -Xc 'select pg_sleep(600)'
    wait_for 60 sleeper && session=$(sleeper) && adopt "$session" && kill -STOP "$session"
    spawn pagefs cutover "$m" --port "$new" --fence --no-rehearsal --wait 5min
    command=$! log=$T/spawn.$!.log
    wait_for 120 answers "$port" 'show default_transaction_read_only' on
    kill -STOP "$postmaster"
}
backs_out() {
    ok "$1" wait_for 60 grep -E 'accepts writes again|may have left' "$log"
    kill -CONT "$postmaster" "${@:2}"
    wait "$command"
    like "$? $(<"$log")" '^1 .*still production' '... and fails'
    ok '... and has lifted the fence' sql "$port" 'update item set price = price + 1'
}

stall_behind_fence && kill -TERM "$command"
backs_out 'the command can be interrupted' "$session"
stall_behind_fence && kill -CONT "$session"
backs_out 'it also gives up by itself'
ok 'following goes on' equals_source
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$prod"
done_testing
