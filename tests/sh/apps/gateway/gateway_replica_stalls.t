#!/bin/bash
# tier: full
# Neither the gateway nor a client waits for ever on a replica that can make no progress.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../gateway_replicas_lib.sh"

make_production
gateway_start --volume "shop=$m" --max-replicas 1 || bail 'no gateway'
url=$(pagefs db create ro --replicas 1 --role reader --max-lag 1s) || bail 'no replicas'
replica_has() { test "$(latest "select count(*) from $1")" = 1; }

# A migration locks a table, and is undone by a restore. The old replica never learns of its end.
old=$(members serving) moment=$(now)
spawn primary 'lock t; select pg_switch_wal(); select pg_sleep(600)'
wait_for 60 replica_has "pg_locks where mode = 'AccessExclusiveLock'"
spawn at "$url" 'table t'
blocked=$!
spawn "$PGBIN/psql" -XAtq "$url" -c begin -c "\\! until test -e $T/go; do sleep 0.1; done" \
    -c "select 'whole'" -c commit
other=$!
wait_for 60 replica_has 'pg_locks where not granted'
wait_for 60 replica_has "pg_stat_activity where state = 'idle in transaction'"
pg_stop "$data" immediate
quietly pagefs -V "$m" branch restore main --to "main@$moment"
pg_start "$data" "$port"
ok "a query that waits for a lost primary's lock is ended" wait_for 20 ended "$blocked"
touch "$T/go" && wait "$other"
is "$(<"$T/spawn.$other.log")" whole '... but no other transaction'
ok '... and its replica goes' wait_for 20 has_no_branch "$old"

outputs 'the next replica serves' 1 latest 'table t'
old=$(members serving)
server=$(server_of "$old")
mapfile -t family < <(echo "$server" && pgrep -P "$server")
kill -STOP "${family[@]}"
primary 'update t set n = 2'
outputs 'a replica that hangs is replaced' 2 latest 'table t'
ok '... and deleted' wait_for 30 has_no_branch "$old"
all_ended() { for pid in "${family[@]}"; do ended "$pid" || return; done; }
ok '... with all its processes' wait_for 10 all_ended
kill -CONT "${family[@]}" 2>/dev/null
gateway_stop
done_testing
