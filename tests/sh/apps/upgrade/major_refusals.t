#!/bin/bash
# tier: integration
# What the rehearsal of pg upgrade finds, while production keeps running.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
need_two_postgres 15 17
need jq
M=$T/m data=$T/m/branches/main/data port=$(free_ports 2)
export PAGEFS_VOLUME=$T/v
mkvol "$T/v" && mount_vol "$T/v" "$M" && pg_init "$data" -N --wal-segsize=1 &&
    quietly pagefs pg start main -p "$port" --set wal_level=logical || bail 'no server'
pid=$(head -n1 "$data/postmaster.pid")
upgrade() { pagefs pg upgrade main "$@"; }

fails 1 "Postgres 16 isn't installed" 'a missing version' upgrade --to 16
fails 2 'major version' 'a minor release' upgrade --to 17.2
fails 2 "'all' isn't one" 'an unknown obstacle' upgrade --ignore slots,all
exec {file}<"$data/PG_VERSION"
fails 1 PG_VERSION 'an open file, which would keep the name from moving' upgrade
exec {file}<&-

echo 'db_user_namespace = off' >>"$data/postgresql.conf"
fails 1 'Postgres 17.*db_user_namespace' 'a setting that the new version refuses' upgrade
sed -i '$d' "$data/postgresql.conf"
echo 'local all all absent' >>"$data/pg_hba.conf"
fails 1 'authentication method "absent"' '... and such a rule' upgrade
sed -i '$d' "$data/pg_hba.conf"
echo 'vacuum_defer_cleanup_age = 0' >"$T/outside.conf"
echo "include '$T/outside.conf'" >>"$data/postgresql.conf"
fails 1 'outside.conf:1: .*remove that line' 'an obsolete setting outside the branch' upgrade
ok "... isn't edited" grep -q ^vacuum "$T/outside.conf"
sed -i '$d' "$data/postgresql.conf"

sql "$port" 'create table handlers (handler regproc)'
fails 1 'public.handlers.handler' "a column that pg_upgrade can't convert is named" upgrade
diag "$err"
sql "$port" 'drop table handlers'

quietly pagefs pg replica main -p $((port + 1))
fails 1 'upgrade its primary, main' 'a replica' pagefs pg upgrade main-replica
sql $((port + 1)) "alter system set recovery_min_apply_delay = '1h'"
fails 1 'replicas\): .*apply_delay on main-replica' '... with a setting of its own' upgrade
quietly pagefs pg stop main-replica
quietly sql "$port" "select pg_create_logical_replication_slot('cdc', 'pgoutput')"
quietly sql "$port" "create subscription feed connection 'host=$T'
    publication p with (connect = off)"
sql "$port" 'alter system set archive_mode = on'
sql "$port" "alter system set archive_command = 'touch $PGLOGS/archived'"
json '.obstacles | [.slots, .subscriptions, .standbys, has("archive")]' \
    '["cdc","feed","main-replica",true]' 'all obstacles are found at once' upgrade -j --ignore slots
diag "$err"
ended_with 1 'ignore archive,subscriptions,standbys' "$err" '... and stop it, unless ignored'
not_ok 'no rehearsal has archived' test -e "$PGLOGS/archived"
is "$(head -n1 "$data/postmaster.pid") $(branches)" "$pid main main-replica" \
    '... or changed anything'

says 'has Postgres 17' 'all are ignored' upgrade --ignore archive,slots,subscriptions,standbys
outputs '... and the subscription keeps its connection' "host=$T" \
    sql "$port" 'select subconninfo from pg_subscription'
fails 1 'needs a new replica' "the old replica doesn't start" pagefs pg start main-replica
quietly pagefs pg stop main
pg_init "$data.2" -N --wal-segsize=1
fails 1 'clusters\): .*data.2' 'going back would hit another cluster' upgrade --rollback -D data
done_testing
