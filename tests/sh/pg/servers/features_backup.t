#!/bin/bash
# tier: full
# Postgres' own tools for backups, standbys and upgrades, on a cluster that is copied and restored
# (docs/guides/postgres-features.md).
. "$(dirname "$0")/../../lib.sh"
need_postgres
need rsync

export PAGEFS_VOLUME=$T/m
m=$T/m B=$T/m/.pagefs/branches port=$(free_port) second=$(free_port)
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main &&
    pg_init "$m/data" -N --wal-segsize=1 --data-checksums || bail 'no cluster'
install -do postgres -m 700 "$T/archive" "$T/b" "$m/space"
setting() { printf '%s\n' "$@" >>"$m/data/postgresql.conf"; }
setting "port = $port" 'full_page_writes = on' 'wal_keep_size = 64MB' 'shared_buffers = 8MB' \
    'autovacuum = off' 'archive_mode = on' 'wal_retrieve_retry_interval = 50ms'
# feature: WAL archiving
if pg_since 15; then
    setting 'archive_library = basic_archive' "basic_archive.archive_directory = '$T/archive'"
else
    setting "archive_command = 'test ! -e $T/archive/%f && cp %p $T/archive/%f'"
fi
! pg_since 17 || setting 'summarize_wal = on'

keep() { adopt "$(head -n1 "$1/postmaster.pid")"; }
start() { quietly pagefs pg start "$@" && keep "$B/$1/data"; }
restore() { quietly pagefs branch restore main --to "$1" --restart && keep "$m/data"; }
tool() { as_postgres "$PGBIN/$1" "${@:2}"; }
backup() { tool pg_basebackup -p "$1" -D "$T/b/$2" -N -c fast "${@:3}"; } # PORT NAME OPTION…
rows() { sql "$1" "select string_agg(what, ' ') from t"; }
has() { test "$(rows "$1")" = "$2"; }
timeline() { sql "$1" 'select substr(pg_walfile_name(pg_current_wal_insert_lsn()), 8, 1)'; }
start main || bail 'no server'
sql "$port" "create table t as select 'first' as what"

# ---- backups and standbys across a restore -------------------------------------------------------

# feature: pg_basebackup
ok 'a base backup' backup "$port" standby -R
ok '... is verified' tool pg_verifybackup "$T/b/standby"
! pg_since 17 || cp -a "$T/b/standby" "$T/b/full"
pg_start "$T/b/standby" "$second" archive_mode=off || bail 'no standby'
sql "$port" "insert into t values ('good')" && quietly pagefs snapshot create good
sql "$port" "insert into t values ('abandoned')"
! pg_since 17 || backup "$port" abandoned -i "$T/b/full/backup_manifest"
wait_for 60 has "$second" 'first good abandoned' && pg_stop "$T/b/standby"
restore good
sql "$port" "insert into t values ('new')"
segment=$(sql "$port" 'select pg_walfile_name(pg_switch_wal())')
ok 'after a restore, the archive takes the new timeline' wait_for 60 test -e "$T/archive/$segment"

# feature: pg_rewind
ok '... pg_rewind brings a standby back' tool pg_rewind -NR -D "$T/b/standby" \
    --source-server="host=$PGSOCKETS port=$port dbname=postgres"
sql "$port" "insert into t values ('later')"
pg_start "$T/b/standby" "$second" archive_mode=off
ok '... which follows' wait_for 60 has "$second" 'first good new later'
pg_stop "$T/b/standby" immediate

# feature: incremental backups
# increment NAME: an incremental backup, combined with the first one, has the rows.
increment() {
    rm -rf "$T/b/increment" "$T/b/combined"
    backup "$port" increment -i "$T/b/full/backup_manifest" &&
        tool pg_combinebackup -N -o "$T/b/combined" "$T/b/full" "$T/b/increment" &&
        pg_start "$T/b/combined" "$second" archive_mode=off
    is "$(rows "$second")" 'first good new later' "$1"
    pg_stop "$T/b/combined" immediate
}
if pg_since 17; then
    fails 1 'requires WAL|summaries are required' '... no increment builds on an abandoned backup' \
        backup "$port" refused -i "$T/b/abandoned/backup_manifest"
    increment '... but on one from before'
    quietly pagefs pg replica main -p "$second" && keep "$B/main-replica/data"
    quietly pagefs pg promote main-replica -p "$port" && keep "$m/data"
    increment '... also after a fail-over'
fi

# ---- a backup in progress ------------------------------------------------------------------------

# feature: a backup in progress
sql "$port" "create tablespace space location '$m/space'"
if pg_since 15; then
    spawn sql "$port" 'select pg_sleep(600)' -c "select pg_backup_start('x', true)"
    wait_for 60 grep -q / "$T/spawn.$!.log"
else # an exclusive one; pg_control counts in seconds
    later() { test "$(date +%s)" -gt "$(stat -c %Z "$m/data/PG_VERSION")"; }
    wait_for 60 later && quietly sql "$port" "select pg_start_backup('x', true, true)"
    cp -r "$m/data" "$m/backup" && chown -R postgres "$m/backup"
    fails 125 'this is a base backup' 'the files of a backup are known as such' \
        pagefs psql -D backup main -c select
    rm -r "$m/backup"
fi
sql "$port" "update t set what = 'during' where what = 'later'"
quietly pagefs snapshot create during
outputs 'a copy during a backup' during pagefs psql during -XAtc 'select min(what) from t'
ok '... a replica' pagefs pg replica main -p "$second"
keep "$B/main-replica/data"
ok '... which answers' wait_for 60 has "$second" 'first good new during'
quietly pagefs pg stop main-replica -m immediate
before=$(timeline "$port")
restore during
is "$(timeline "$port") $(rows "$port")" "$((before + 1)) first good new during" \
    '... and a restore, with a new timeline'
sql "$port" 'drop tablespace space'

# ---- wal_level=minimal ---------------------------------------------------------------------------

# feature: wal_level=minimal
setting 'wal_level = minimal' 'max_wal_senders = 0' 'archive_mode = off'
! pg_since 17 || setting 'summarize_wal = off'
quietly pagefs pg stop main && start main
sql "$port" 'set wal_skip_threshold = 0; create table unwritten as select 7'
quietly pagefs snapshot create minimal
outputs 'with wal_level=minimal, a copy has what bypassed the WAL' 7 \
    pagefs psql minimal -XAtc 'table unwritten'
fails 1 'wal_level=minimal' '... there is no replica' pagefs pg replica main
fails 1 'wal_level=minimal.*stop' '... nor an import while it runs' \
    pagefs import "$m/data" "$T/imported"
sql "$port" 'drop table unwritten' && restore minimal
is "$(timeline "$port") $(sql "$port" 'table unwritten')" "$((before + 1)) 7" \
    '... a restore stays in its timeline'

# ---- an upgrade on a branch ----------------------------------------------------------------------

# feature: pg_upgrade
quietly pagefs branch create next && start next && quietly pagefs pg stop next
pg_init "$B/next/new" -N --wal-segsize=1 --data-checksums
upgrade() {
    (cd "$T/b" && runuser -u postgres -- "$PGBIN/pg_upgrade" --link -b "$PGBIN" -B "$PGBIN" \
        -d "$B/next/data" -D "$B/next/new" -o '-c archive_mode=off' -p "$second" -P "$second")
}
! mountpoint -q "$PGBIN/psql" || umount "$PGBIN/psql" # it wants the psql of its own version
ok 'pg_upgrade --link on a branch' upgrade
quietly pagefs pg start next -p "$second" && keep "$B/next/new"
sql "$second" "delete from t where what <> 'first'" && sql "$second" checkpoint
is "$(rows "$second"), $(rows "$port")" 'first, first good new during' '... leaves the original'
quietly pagefs pg stop next && quietly pagefs pg stop main && quietly pagefs branch promote next
quietly pagefs pg start main -p "$port" && keep "$m/new"
is "$(rows "$port")" first '... until the branch takes its place'
pg_stop "$m/new" immediate
done_testing
