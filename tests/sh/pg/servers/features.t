#!/bin/bash
# tier: full
# One cluster with many features of Postgres switched on goes through an import, a copy, a restore,
# a replica and a fail-over (docs/guides/postgres-features.md).
. "$(dirname "$0")/../../lib.sh"
need_postgres
need openssl rsync

export PAGEFS_VOLUME=$T/m
m=$T/m old=$T/old port=$(free_port) second=$(free_port) third=$(free_port)
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main || bail 'no mount'
# feature: data checksums
# feature: group access
pg_init "$old" -N --wal-segsize=1 --data-checksums --allow-group-access || bail 'no cluster'
install -do postgres "$T/archive" "$T/ran"
# feature: TLS
as_postgres openssl req -x509 -newkey ed25519 -nodes -subj /CN=localhost -out "$old/server.crt" \
    -keyout "$old/server.key" 2>/dev/null || bail 'no certificate'

# As after a recovery by a backup tool, and a time as a standby.
# feature: recovery targets
# feature: restore_command
# feature: archive_cleanup_command
# feature: recovery_end_command
# feature: archive_mode=always
# feature: hot_standby=off
# feature: logging collector
cat >>"$old/postgresql.auto.conf" <<END
recovery_target_time = '2020-01-01'
recovery_target_timeline = '1'
recovery_target_action = 'shutdown'
restore_command = 'cp $T/archive/%f %p'
archive_cleanup_command = 'touch $T/ran/cleanup'
recovery_end_command = 'touch $T/ran/end'
archive_mode = always
archive_command = 'cp %p $T/archive/%f.\$\$ && mv $T/archive/%f.\$\$ $T/archive/%f'
hot_standby = off
logging_collector = on
listen_addresses = '127.0.0.1'
port = $port
ssl = on
shared_buffers = 8MB
autovacuum = off
track_commit_timestamp = on
max_prepared_transactions = 2
allow_in_place_tablespaces = on
wal_compression = on
full_page_writes = on
END
# feature: io_method
io=worker
if pg_since 18; then # not every build and kernel has io_uring
    ! as_postgres "$PGBIN/postgres" --single -D "$old" -c io_method=io_uring postgres \
        </dev/null >/dev/null 2>&1 || io=io_uring
    echo "io_method = $io" >>"$old/postgresql.auto.conf"
fi
pg_start "$old" "$port" || bail 'no server'

# feature: tablespaces in place
# feature: sequences
# feature: commit timestamps
# feature: prepared transactions
# feature: unlogged tables
# feature: event triggers
sql "$port" "create tablespace inside location ''"
sql "$port" "create table t (n serial, what text) tablespace inside;
    insert into t (what) values ('first');
    create unlogged table scratch as select 1;
    create function refuse() returns event_trigger language plpgsql
        as 'begin raise ''refused''; end';
    create event trigger keep on sql_drop execute function refuse()"
sql "$port" "begin; insert into t (what) values ('prepared'); prepare transaction 'one'"
facts="select current_setting('data_checksums'), (select gid from pg_prepared_xacts),
    (select extract(epoch from pg_xact_commit_timestamp(xmin)) from t where what = 'first'),
    (select last_value >= max(n) from t, t_n_seq group by last_value),
    (select evtenabled from pg_event_trigger where evtname = 'keep'),
    coalesce(current_setting('io_method', true), 'worker')"
expected=$(sql "$port" "$facts")
like "$expected" "^on\|one\|[0-9.]+\|t\|O\|$io\$" "a cluster with many features, and I/O by $io"

# keeps NAME PORT DIR LOGGING_COLLECTOR
keeps() {
    adopt "$(head -n1 "$3/postmaster.pid")"
    outputs "$1 has them" "$expected" sql "$2" "$facts" -d 'host=127.0.0.1 sslmode=require'
    is "$(sql "$2" 'show logging_collector')" "$4" "... and logging_collector=$4"
    outputs '... its group can read it' '' \
        find "$3" -ignore_readdir_race ! -perm -g=r ! -name server.key
}
add() { sql "$1" "insert into t (what) values ('$2') returning n"; }
has() { test "$(sql "$1" "select count(*) from t where what = '$2'")" = 1; }
ran() { ls "$T/ran"; }

# ---- import --------------------------------------------------------------------------------------

# A transaction follows the base backup, so that the import's standby has to replay it.
mkdir "$T/bin" && ln -s "$PGBIN"/* "$T/bin" && rm "$T/bin/pg_basebackup"
install /dev/stdin "$T/bin/pg_basebackup" <<END
#!/bin/sh
'$PGBIN/pg_basebackup' "\$@" &&
    '$PGBIN/psql' -h '$PGSOCKETS' -p $port -Xqc "insert into t (what) values ('meanwhile')"
END
ok 'an import' pagefs import --switch-over --pg-bindir "$T/bin" "$old" "$m" || bail 'no server'
keeps 'the imported cluster' "$port" "$m/data" on
ok '... and what came after the base backup' has "$port" meanwhile
outputs '... and its unlogged rows' 1 sql "$port" 'table scratch'

# ---- copy ----------------------------------------------------------------------------------------

sql "$port" "create tablespace recent location ''"
quietly pagefs branch create dev
ok 'a copy' pagefs pg start dev -p "$second"
keeps 'it' "$second" "$m/.pagefs/branches/dev/data" off
outputs '... no unlogged rows, and no archive' off sql "$second" 'show archive_mode' \
    -c 'table scratch'
fails 1 refused '... its event triggers fire' sql "$second" 'drop table scratch'
quietly pagefs pg stop dev -m immediate

# ---- restore -------------------------------------------------------------------------------------

quietly pagefs snapshot create good
add "$port" abandoned >"$T/.out"
segment=$(sql "$port" 'select pg_walfile_name(pg_switch_wal())')
wait_for 60 test -e "$T/archive/$segment" || bail 'nothing is archived'
says 'nlogged tables are empty' 'a restore' pagefs branch restore main --to good --restart
keeps 'the restored cluster' "$port" "$m/data" on
outputs '... nothing of what the archive has beyond that point' '' \
    sql "$port" "select what from t where what = 'abandoned'"
outputs '... no unlogged rows' '' sql "$port" 'table scratch'
outputs 'so far, no command of an old recovery has run' '' ran

# ---- replica and fail-over -----------------------------------------------------------------------

ok 'a replica' pagefs pg replica main -p "$second" || bail 'no replica'
add "$port" streamed >"$T/.out"
ok '... follows' wait_for 60 has "$second" streamed
# No standby lists prepared transactions.
expected=${expected/one/} keeps 'it' "$second" "$m/.pagefs/branches/main-replica/data" on
outputs '... archives, too' always sql "$second" 'show archive_mode'
fails 1 'unlogged relations' "... and can't read unlogged tables" sql "$second" 'table scratch'
sql "$port" checkpoint && add "$port" checkpointed >"$T/.out"
wait_for 60 has "$second" checkpointed && sql "$second" checkpoint
outputs '... it cleans no archive at a restartpoint' '' ran

# feature: cascading standbys
fails 1 'is in recovery' 'no replica of a replica' pagefs pg replica main-replica
install -do postgres -m 700 "$T/cascade" "$T/tars"
ok '... but a standby from its base backup' as_postgres "$PGBIN/pg_basebackup" -p "$second" \
    -D "$T/tars" -Ft -X fetch -NR -c fast
tar -xf "$T/tars/base.tar" -C "$T/cascade" && chmod u+w "$T/cascade/pg_tblspc"
for space in "$T/tars/"[0-9]*.tar; do # in later versions, one in place has its own
    test ! -e "$space" ||
        tar -xf "$space" -C "$T/cascade/pg_tblspc" --one-top-level="$(basename "$space" .tar)"
done
chown -R postgres: "$T/cascade"
sed -i '/^recovery_target\|^archive_/d' "$T/cascade/postgresql.auto.conf"
pg_start "$T/cascade" "$third" hot_standby=on wal_retrieve_retry_interval=50ms

# feature: login triggers
if pg_since 17; then # one that writes lets nobody into a standby
    sql "$port" "create table logins (); create function note() returns event_trigger
        language plpgsql as 'begin insert into public.logins default values; end';
        create event trigger note on login execute function note()"
    wait_for 60 eval "! sql $second select"
    export PGOPTIONS='-c event_triggers=off'
fi
segment=$(sql "$port" 'select pg_walfile_name(pg_switch_wal())')
last=$(add "$port" last)
quietly pagefs pg stop main -m immediate
ok 'a fail-over' env -u PGOPTIONS pagefs pg promote main-replica || bail 'no primary'
keeps 'the new primary' "$second" "$m/data" on
ok '... and the last commit' has "$second" last
ok '... gives no number of a sequence again' test "$(add "$second" promoted)" -gt "$last"
outputs '... has no unlogged rows' '' sql "$second" 'table scratch'
ok '... leaves no gap in the archive' wait_for 60 test -e "$T/archive/$segment"
is "$(ran)" end '... has run recovery_end_command'
ok "... and the replica's standby follows it" wait_for 60 has "$third" promoted
outputs '... and, outside pagefs, can be promoted by hand' t sql "$third" 'select pg_promote()'
pg_stop "$T/cascade" immediate && pg_stop "$m/data" immediate
done_testing
