#!/bin/bash
# tier: full
# What pg replica and pg promote make of a primary that has replication slots, synchronous standbys,
# and limits and files of its own.
. "$(dirname "$0")/../../lib.sh"
need_postgres

first=$(free_port) second=$(free_port) subscriber=$(free_port) other=$(free_port)
m=$T/m
pg() {
    local said
    said=$(pagefs pg "$@" -V "$m") || return
    [[ ! $said =~ process\ ([0-9]+), ]] || adopt "${BASH_REMATCH[1]}"
    echo "$said"
}
holds() { test "$(sql "$1" "select $2")" = t; }
set_on() { sql "$1" "alter system set $2" && quietly sql "$1" 'select pg_reload_conf()'; }
replayed() {
    wait_for 60 holds "$second" \
        "pg_last_wal_replay_lsn() >= '$(sql "$first" 'select pg_current_wal_flush_lsn()')'"
}
# The replica has no reason to keep the WAL and the files that were written so far.
moves_on() {
    for _ in 1 2; do quietly sql "$first" 'select pg_switch_wal(); checkpoint'; done
    replayed && sql "$second" checkpoint || bail 'the replica does not follow'
}
changes() {
    sql "$first" "select string_agg(substring(data from ':(\\d+)\$'), ' ') from
        pg_logical_slot_$1_changes('reader', null, null) where data like '%INSERT%'"
}
slots() {
    sql "$first" "select string_agg(slot_name, ' ' order by slot_name) from pg_replication_slots
        where not temporary"
}

mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && pg_init "$m/data" -N --wal-segsize=1 &&
    install -do postgres "$T/logs" "$T/stats" "$T/archive" || bail 'no cluster'
printf '%s\n' >>"$m/data/postgresql.conf" 'max_connections = 20' 'shared_buffers = 8MB' \
    'max_replication_slots = 2' 'wal_retrieve_retry_interval = 100ms' 'autovacuum = off'
cp -a "$m/data" "$T/subscriber"
printf '%s\n' >>"$m/data/postgresql.conf" 'logging_collector = on' "log_directory = '$T/logs'" \
    'archive_mode = on' "archive_command = 'cp %p $T/archive/%f && echo %f >>$T/archived'"
install -o postgres /dev/null "$T/archived"
pg_since 15 || echo "stats_temp_directory = '$T/stats'" >>"$m/data/postgresql.conf"
start_main() {
    quietly pg start main -p "$first" --set wal_level=logical --set max_replication_slots=10 "$@"
}
start_main --set max_connections=25 || bail 'no server'
quietly sql "$first" "select pg_create_logical_replication_slot('lost', 'test_decoding')"
set_on "$first" 'max_slot_wal_keep_size = 0'
is_lost() {
    holds "$first" "wal_status = 'lost' from pg_replication_slots where slot_name = 'lost'"
}
loses() { quietly sql "$first" 'select pg_switch_wal(); checkpoint' && is_lost; }
wait_for 60 loses
set_on "$first" 'max_slot_wal_keep_size = -1'
quietly sql "$first" "select pg_create_physical_replication_slot('heirs_own', true)"

# ---- limits and files ----------------------------------------------------------------------------

# feature: limits such as max_connections
quietly pg replica main -p "$second"
is "$(sql "$second" 'show max_connections')" 25 "a replica has the limits of its primary's command"
quietly pg stop main && start_main --set max_connections=30
if pg_since 14; then
    wait_for 60 holds "$second" 'pg_is_wal_replay_paused()'
    fails 1 'keeps running.*raised max_connections to 30' '... is not promoted with a lower one' \
        pg promote main-replica
fi
quietly pg stop main-replica 2>/dev/null
quietly pg stop main && start_main --set max_connections=35
quietly pg start main-replica -p "$second" --set primary_slot_name=heirs_own
is "$(sql "$second" 'show max_connections')" 35 '... and starts with one that was raised meanwhile'

# feature: log_directory, stats_temp_directory
is "$(sql "$second" "select count(*) from pg_settings where setting like '$T/%' and
    name in ('log_directory', 'stats_temp_directory')")" 0 '... it shares no files'

# ---- slots ---------------------------------------------------------------------------------------

# feature: logical slots
# feature: physical slots
sql "$first" 'create table t (n int primary key); create publication p for table t'
pg_start "$T/subscriber" "$subscriber" fsync=off &&
    sql "$subscriber" 'create table t (n int primary key)' &&
    quietly sql "$subscriber" "create subscription s connection 'host=$PGSOCKETS port=$first'
        publication p with (copy_data = false)" 2>/dev/null || bail 'no subscriber'
install -do postgres -m 700 "$T/other"
as_postgres "$PGBIN/pg_basebackup" -d "port=$first application_name=other" -D "$T/other" \
    -NRCS other -c fast || bail 'no standby'
quietly sql "$first" "select pg_create_logical_replication_slot('reader', 'test_decoding')"
sql "$first" 'insert into t values (1)' && quietly changes get
wait_for 60 holds "$subscriber" 'count(*) = 1 from t'
sql "$subscriber" 'alter subscription s disable'
sql "$first" 'alter table t add gone int' && sql "$first" 'alter table t drop gone'
sql "$first" 'insert into t values (2)'
sql "$first" 'vacuum full pg_class, pg_attribute'
sql "$first" 'insert into t values (3)'
moves_on

# feature: synchronous replication
set_on "$first" "synchronous_standby_names = '*'"
set_on "$first" 'default_transaction_read_only = on'
export PGOPTIONS='-c default_transaction_read_only=off'
promote() { PGOPTIONS='' pg promote main-replica "$@"; }
fails 1 'keeps running.*connect another' 'no promotion of the only synchronous standby' \
    promote -p "$first"
pg_start "$T/other" "$other" max_connections=35 fsync=off logging_collector=off archive_mode=off
wait_for 60 holds "$first" "count(*) = 2 from pg_stat_replication where state = 'streaming'"
fails 1 "keeps running.*give --port $first" '... nor where the other would not find it' promote

PAGEFS_FAILPOINT=ha-sealed run promote -p "$first"
PAGEFS_FAILPOINT=ha-installing:3 run promote -p "$first"
ok 'a promotion is killed while it installs the slots' test -e "$m/data/pagefs.slots"
quietly pg start main -p "$first"
is "$(slots)" 'lost other reader s' "... they are there after a start, but not the heir's own"
ok '... an invalid one stays so' is_lost
is "$(sql "$first" 'show log_directory')" "$T/logs" "... and so is the primary's log"
sql "$first" 'insert into t values (4)'
is "$(changes peek)" '2 3 4' '... a reader goes on where it was'
ok '... and so does a standby' wait_for 60 holds "$other" 'count(*) = 4 from t'

if pg_since 17; then # Postgres keeps a slot of that name on the replica
    quietly sql "$first" "select pg_create_physical_replication_slot('heirs_own', true),
        pg_create_logical_replication_slot('synced', 'test_decoding', failover => true)"
    quietly pg replica main -p "$second" --primary dbname=postgres \
        --set primary_slot_name=heirs_own --set hot_standby_feedback=on --set wal_level=logical \
        --set max_replication_slots=10
    syncs() { # Postgres 19 would wait for the slot to move on
        sql "$first" "select pg_log_standby_snapshot(), count(*)
            from pg_logical_slot_get_changes('synced', null, null)" &&
            sql "$second" 'select pg_sync_replication_slots()' -c 'set statement_timeout = 5000' &&
            holds "$second" 'count(*) = 1 from pg_replication_slots where synced and not temporary'
    }
    wait_for 60 syncs || bail 'no synchronized slot'
else
    quietly pg replica main -p "$second"
fi
moves_on
says 'as the primary' 'a second promotion, with another synchronous standby' promote -p "$first"
sql "$first" 'insert into t values (5)'
is "$(changes get)" '2 3 4 5' '... the reader still misses nothing'
if pg_since 17; then
    ok '... nor does that of a synchronized slot' holds "$first" "count(*) = 1
        from pg_logical_slot_get_changes('synced', null, null) where data like '%INSERT%'"
    quietly sql "$first" "select pg_drop_replication_slot('synced')"
fi
sql "$subscriber" 'alter subscription s enable'
ok '... nor does a subscriber' wait_for 60 holds "$subscriber" 'count(*) = 5 from t'
sql "$subscriber" 'drop subscription s' 2>/dev/null && pg_stop "$T/subscriber" immediate
quietly sql "$first" "select pg_drop_replication_slot('reader')"
quietly pg replica main -p "$second" --set recovery_min_apply_delay=1h
quietly sql "$first" 'select pg_switch_wal(); checkpoint'

# ---- a delayed replica ---------------------------------------------------------------------------

# feature: recovery_min_apply_delay
sql "$first" 'insert into t values (6)'
wait_for 60 holds "$second" "count(*) = 1 from pg_stat_activity
    where wait_event = 'RecoveryApplyDelay'"
ok 'a delayed replica answers, and holds commits back' holds "$second" 'count(*) = 5 from t'
pg_stop "$T/other" immediate && quietly pg stop main
is "$(sort -u "$T/archived")" "$(sort "$T/archived")" 'no segment was archived twice'
fails 1 'recovery_min_apply_delay=0' '... its promotion says what it takes' promote
quietly pg stop main-replica && quietly pg start main-replica -p "$second"
quietly promote --set synchronous_standby_names=
ok '... and then loses nothing' holds "$second" 'count(*) = 6 from t'
quietly pg stop main

mkdir "$m/.pagefs/branches/dev" && quietly pg start dev -p "$first"
quietly sql "$first" "select pg_create_physical_replication_slot('of_dev', true); checkpoint"
quietly pg replica dev -p "$second" && quietly pg promote dev-replica -p "$first"
is "$(slots)" of_dev "a copy's own slots survive, too"
quietly pg stop dev
umount_vol "$m"
done_testing
