#!/bin/bash
# tier: integration
# Each way in which production or a replica can run without serving current data is reported by
# `pagefs status`, by /health, and by an alert.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../renewal.sh"
. "$(dirname "$0")/../../alerts.sh"
need curl

metrics=127.0.0.1:$(free_port)
get() { curl -sSf --noproxy '*' "http://$metrics/$1"; }
status_has() { pagefs status | grep -E "$1"; }
# reported NAME ALERT REGEX
reported() {
    ok "$1: status" wait_for 150 status_has "PROBLEM.*$3"
    fails 22 503 '... /health' get health
    ok "... $2" raises "$2" get metrics
    ok '... but the mount itself is fit' get 'health?of=process'
}
recovers() { ok '... until that ends' wait_for 90 get health; }
# fill PORT ROLE: open sessions until the server refuses one.
fill() { wait_for 60 is_full_after_another "$@"; }
is_full_after_another() {
    [[ $(sql "$1" select -U "$2" 2>&1) =~ too\ many\ clients|reserved ]] && return
    spawn "$PGBIN/psql" -Xq -p "$1" -U "$2" -f "$T/silence" postgres
    sessions+=("$!")
    return 1
}
end_sessions() { end_process TERM "${sessions[@]}" && sessions=(); }
sessions=()
mkfifo "$T/silence"

mkvol "$V" && mount_vol "$V" "$M" -o "metrics=$metrics" && start_primary 10 &&
    sql "$first" 'create role app login' && sql "$first" 'alter system set max_connections = 8' &&
    quietly pagefs pg stop main && quietly pagefs pg start main -p "$first" &&
    start_replica --set max_standby_streaming_delay=-1 || bail 'no servers'
has_metric() { get metrics | grep -Ex "$1"; }
ok 'a sound replica is counted' wait_for 60 has_metric 'pagefs_replicas_current 1'
outputs '... and raises no alert' '' alerts_for get metrics

# ---- production ----------------------------------------------------------------------------------

fill "$first" app
reported 'only reserved connections are left' PagefsProductionDown 'admits no clients.*reserved'
fill "$first" postgres
reported 'not even those' PagefsProductionDown 'admits no clients.*too many'
json .state no_clients '... pg production' eval 'pagefs pg production --json || test $? = 4'
end_sessions && recovers

kill -STOP "$(server_of main)"
reported 'the postmaster hangs' PagefsProductionDown "admits no clients.*hasn't answered"
kill -CONT "$(server_of main)" && recovers

# ---- a replica -----------------------------------------------------------------------------------

sql "$first" 'alter system set max_connections = 9' && quietly pagefs pg stop main
reported 'the primary is away' PagefsReplicaFailing "replica in .*isn't streaming"
quietly pagefs pg start main -p "$first"
reported 'a raised limit pauses the replay' PagefsReplicaFailing 'replica in .*paused'
says 'main-replica .*ready, but its replay is paused' '... pg list' pagefs pg list
says $'\tstale\t[a-z]+\t[0-9]+\tits replay is paused' '... also to scripts' pagefs pg list -H
quietly pagefs pg stop main-replica && quietly pagefs pg start main-replica && recovers

fill "$second" app
reported 'the replica is full' PagefsReplicaFailing 'replica in .*connections'
end_sessions && recovers

kill -STOP "$(server_of main-replica)"
reported 'its postmaster hangs' PagefsReplicaFailing "replica in .*hasn't answered"
kill -CONT "$(server_of main-replica)" && recovers

configure "$second" wal_receiver_timeout 8s && sql "$first" 'update t set n = n' &&
    wait_for 60 gives "$second" "select status = 'streaming' and
        last_msg_receipt_time > now() - interval '2s' from pg_stat_wal_receiver" t
receiver=$(sql "$second" 'select pid from pg_stat_wal_receiver')
kill -STOP "$receiver"
reported 'its WAL receiver hangs' PagefsReplicaFailing "replica in .*isn't streaming"
kill -CONT "$receiver" && configure "$second" wal_receiver_timeout 1min && recovers

spawn sql "$second" 'begin isolation level repeatable read; table t; select pg_sleep(600)'
sleeper="from pg_stat_activity where wait_event = 'PgSleep'"
wait_for 60 gives "$second" "select count(*) $sleeper" 1
sql "$first" 'update t set n = n' && sql "$first" 'vacuum t'
ok 'a query holds up its replay' wait_for 60 has_metric 'pagefs_replicas_lag_seconds [1-9].*'
says 'ready, [0-9]+ s behind' '... which pg list shows' pagefs pg list
reported '... for over a minute' PagefsReplicaFailing 'replica in .*a query has held up'
quietly sql "$second" "select pg_terminate_backend(pid) $sleeper" && recovers

# The mount checks the replica during the renewal's wait for five quiet seconds.
spawn bash -c 'while pagefs pg list; do :; done'
lister=$!
run pagefs pg renew main-replica
unlike "$err" 'client|a query' "pagefs' own checks don't count as clients"
end_process KILL "$lister"

# Links in place of the files with the earlier checks, which aren't followed.
for samples in /run/pagefs/lag-*; do ln -sf nowhere "$samples"; done
ok 'a replica whose lag is unknown is not called sound' \
    wait_for 60 status_has "^replicas .*can't be checked.*measuring its lag"
rm /run/pagefs/lag-*

sed -i '1i local all all reject' "$B/main-replica/pg/pg_hba.conf"
kill -HUP "$(server_of main-replica)"
ok 'a replica that refuses our login is not called sound' \
    wait_for 60 status_has "^replicas .*can't be checked.*pg_hba"
outputs '... but raises a warning' PagefsReplicaUnchecked alerts_for get metrics
sed -i 1d "$B/main-replica/pg/pg_hba.conf"

# ---- a mount that nobody monitors ----------------------------------------------------------------

quietly pagefs pg stop main-replica && quietly pagefs pg stop main && umount_vol "$M"
rm "$V/production"
mount_vol "$V" "$M" && quietly pagefs pg start main -p "$first" &&
    quietly pagefs pg start main-replica
wait_for 60 is_streaming && quietly sql "$second" 'select pg_wal_replay_pause()'
says 'PROBLEM.*replica in .*paused' 'without metrics, status asks the replicas itself' pagefs status

quietly pagefs pg stop main-replica &&
    quietly pagefs pg start main-replica --set recovery_min_apply_delay=1h
wait_for 60 is_streaming && quietly pagefs pg stop main
ok 'a delayed replica that has used up its WAL is reported' \
    wait_for 60 status_has "PROBLEM.*isn't streaming"
quietly pagefs pg start main -p "$first" && sql "$first" 'insert into t values (0)'
wait_for 60 gives "$second" "select count(*) from pg_stat_activity
    where wait_event ~ 'ApplyDelay'" 1
quietly pagefs pg stop main
json '.replicas.current' 1 '... but not one that still holds commits back' pagefs status --json
quietly pagefs pg stop main-replica
umount_vol "$M"
done_testing
