#!/bin/bash
# tier: full
# `pagefs pg renew` harms no client and no primary, and a failure leaves a replica that runs.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../renewal.sh"

renew() { pagefs pg renew main-replica "$@"; }
refused() { fails 1 "left as it is.*$1" "refused: $2" renew --end-idle-sessions; }
has_session() { gives "$second" "select count(*) from pg_stat_activity where $1" 1; }

mkvol "$V" && mount_vol "$V" "$M" && start_primary 10 && start_replica || bail 'no servers'
pid=$(server_of main-replica)

fails 1 "main isn't a replica" 'a primary is not renewed' pagefs pg renew main
fails 2 'such as 30m' 'a time without a unit' pagefs pg replica main --renew-after 5
mkdir "$B/copy"
fails 1 'only replicas' 'the option for a copy' pagefs pg start copy --renew-after 1h
quietly pagefs branch delete copy

# ---- what a fresh one would lack -----------------------------------------------------------------

configure "$second" recovery_min_apply_delay 1h
refused delayed 'a delayed replica'
configure "$second" recovery_min_apply_delay 0
quietly sql "$second" 'select pg_wal_replay_pause()'
refused paused 'a paused one'
quietly sql "$second" "select pg_wal_replay_resume(), pg_create_physical_replication_slot('s')"
refused slots 'one with a slot'
quietly sql "$second" "select pg_drop_replication_slot('s')"
configure "$first" synchronous_standby_names 'ANY 1 (a, "main-replica")'
refused 'commits may wait' 'a synchronous one'
configure "$first" synchronous_standby_names ''
spawn tail -f "$B/main-replica/pg/PG_VERSION"
wait_for 60 test -s "$T/spawn.$!.log"
refused 'tail.*PG_VERSION' 'one in which a file is open'
end_process KILL "$!"
echo nonsense >>"$B/main-replica/pg/pg_hba.conf"
refused 'would not start' 'one with a mistake in its configuration'
sed -i '$d' "$B/main-replica/pg/pg_hba.conf"
spawn sql "$first" "begin; $(printf 'savepoint s; update t set n = n; %.0s' {1..70})
    select pg_sleep(600)"
sleeper="from pg_stat_activity where wait_event = 'PgSleep'"
wait_for 60 gives "$first" "select count(*) $sleeper" 1
refused 'admits no clients after' 'one whose successor would wait for a transaction'
quietly pagefs pg stop main
refused "isn't streaming" 'one whose primary is down'
quietly pagefs pg start main -p "$first" && wait_for 60 is_streaming

# ---- clients -------------------------------------------------------------------------------------

# The test must not connect while it waits, or the renewal is refused before it counts the logins.
has_no_clients() { ! pgrep -P "$pid" -f '\[local\]'; }
configure "$second" log_min_duration_statement 0 && wait_for 60 has_no_clients
spawn renew
renewal=$!
wait_for 60 grep -q 'from pg_stat_database' "$B/main-replica/pg/pagefs-postgres.log" && is_streaming
wait "$renewal"
like "$(<"$T/spawn.$renewal.log")" 'left as it is.*connected recently' 'refused: a brief session'

mkfifo "$T/in"
"$PGBIN/psql" -XAt -p "$second" <"$T/in" >"$T/answers" 2>&1 &
adopt $!
exec {client}>"$T/in"
wait_for 60 has_session "state = 'idle'"
fails 1 'clients are connected.*--end-idle-sessions' 'refused: an idle session' renew
outputs 'through all that, the server has kept running' "$pid" server_of main-replica
outputs '... and no branch is left' 'main main-replica' names

echo "select 'whole', pg_sleep(3);" >&"$client"
wait_for 60 has_session "wait_event = 'PgSleep'"
ok '--end-idle-sessions renews it' renew --end-idle-sessions
outputs '... after the running query' 'whole|' cat "$T/answers"
exec {client}>&-

# ---- failures ------------------------------------------------------------------------------------

for step in drafted named; do
    wait_for 60 is_streaming
    id=$(field_of main-replica id)
    PAGEFS_FAILPOINT=renewal-$step:1:fail fails 1 'old replica runs again' "a failure when $step" \
        renew --end-idle-sessions
    is "$(names) $(field_of main-replica id)" "main main-replica $id" \
        '... leaves the old branch'
    outputs '... which does not expire' 0 field_of main-replica expires_ns
    sql "$first" "update t set pad = '$step'"
    ok '... and follows' wait_for 60 has_caught_up
done

for step in drafted named; do
    wait_for 60 is_streaming
    PAGEFS_FAILPOINT=renewal-$step renew --end-idle-sessions >"$T/.out" 2>&1
    says 'as a replica' "after a kill when $step, it can be started" \
        pagefs pg start main-replica -p "$second"
    sql "$first" "update t set pad = '$step again'"
    ok '... and follows' wait_for 60 has_caught_up
done
outputs '... and what is left expires' '["main","main-replica"]' \
    json_of '[.branches[] | select(.expires_ns == 0).name]' pagefs branch list

quietly pagefs pg stop main-replica && quietly pagefs pg stop main
umount_vol "$M"
done_testing
