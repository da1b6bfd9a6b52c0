#!/bin/bash
# tier: full
# Replicas come back after crashes, sleep and a restore, and leave nothing behind.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../gateway_replicas_lib.sh"

make_production
start() { gateway_start --volume "shop=$m" --max-replicas 1 "$@" || bail 'no gateway'; }
is_clean() {
    [[ $(branches) = main* && $(branches) != *pagefs-temp* ]] &&
        ! pgrep -f "unix_socket_directories=$T/run"
}
for step in db-claimed db-branched db-started; do
    PAGEFS_FAILPOINT=$step start
    quietly gateway_call db.create '{"name": "ro", "replicas": 1, "role": "reader"}'
    wait_for 60 ended "$gateway_pid"
    start
    ok "a gateway that is killed at $step leaves nothing" wait_for 60 is_clean
    wait_for 60 has_names ''
    gateway_stop
done 2>/dev/null

start
url=$(pagefs db create ro --replicas 1 --role reader) || bail 'no replicas'
server=$(server_of "$(members serving)")
gateway_stop KILL
ok 'a replica ends with its gateway' wait_for 30 ended "$server"
start
ok '... and the next one deletes its branch' wait_for 60 is_clean
primary 'update t set n = 2'
outputs '... and serves the same URL' 2 at "$url" 'table t'

old=$(members serving)
server=$(server_of "$old")
kill -KILL "$server" && wait_for 30 ended "$server"
outputs 'a replica that crashes is replaced' 2 at "$url" 'table t'
ok '... and deleted' wait_for 60 has_no_branch "$old"

old=$(members serving)
pg_stop "$data" && moment=$(now) && pg_start "$data" "$port" && primary 'update t set n = 3'
is "$(latest 'table t') $(members serving)" "3 $old" "a replica outlasts its primary's restart"

connect ro "$url"
client=$!
pg_stop "$data"
ok 'the source can be restored' pagefs -V "$m" branch restore main --to "main@$moment"
pg_start "$data" "$port"
outputs '... and the URL follows' 2 at "$url" 'table t'
ok '... without the old replica, even if it had a session' wait_for 30 has_no_branch "$old"
end_process TERM "$client"
gateway_stop
ok 'a gateway that stops deletes its replicas' is_clean

start --idle 1s
outputs 'a client wakes them' 2 at "$url" 'table t'
wait_for 60 has_field ro state sleeping
ok 'asleep, they have no branch' is_clean
ok '... and no connection' wait_for 30 primary_says 'select count(*) from pg_stat_replication' 0
quietly pagefs db create ro --replicas 1 --role reader --expires 1s
ok 'they expire' wait_for 30 has_names ''
gateway_stop
done_testing
