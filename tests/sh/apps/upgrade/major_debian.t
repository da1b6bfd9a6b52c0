#!/bin/bash
# tier: integration
# pg upgrade of a cluster that pg_createcluster has made. guides_year.t has its systemd unit.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
need_two_postgres 15 17
need pg_createcluster
for dir in /etc/postgresql /var/log/postgresql /var/run/postgresql; do
    hide "$dir" 755 && chown postgres "$dir"
done
hide /run/systemd 755
M=$T/m port=$(free_ports 2)
export PAGEFS_VOLUME=$T/v PGHOST=/var/run/postgresql
create() { quietly pg_createcluster "$@" -- -N -A trust --wal-segsize=1; }
mkvol "$T/v" && mount_vol "$T/v" "$M" -o branch=main &&
    create 15 shop -d "$M/data" -p "$port" -o work_mem=7MB -o ssl=off -o promote_trigger_file=x &&
    pg_ctlcluster 15 shop start || bail 'no cluster'
sql "$port" 'create table t as select 1 n'
then=$(now)
clusters() { pg_lsclusters -h | awk '{ print $1, $2, $3, $4, $6 }'; }

create 17 shop -d "$T/other"
fails 1 'another cluster 17/shop' 'the name is taken in the new version' pagefs pg upgrade main
quietly pg_dropcluster 17 shop

quietly pagefs branch create try && quietly pagefs pg start try -p $((port + 1))
quietly sql $((port + 1)) "create subscription own connection 'host=$T' publication p
    with (connect = off)"
says 'try has Postgres 17' 'a copy is upgraded' pagefs pg upgrade try --ignore subscriptions
outputs '... with its own subscription' "host=$T" \
    sql $((port + 1)) 'select subconninfo from pg_subscription'
outputs "... with its original's settings" 7MB sql $((port + 1)) 'show work_mem'
is "$(clusters)" "15 shop $port online $M/data" '... which stays as it is'
quietly pagefs pg stop try

says 'main has Postgres 17' 'production is upgraded' pagefs pg upgrade main
is "$(clusters)" "17 shop $port online $M/data" "... and Debian's tools know only the new cluster"
outputs '... with its own files' '7MB|17/shop|/etc/postgresql/17/shop/pg_hba.conf' sql "$port" \
    "select current_setting('work_mem'), current_setting('cluster_name'),
    current_setting('hba_file')"
ok '... and the pid file that its unit expects' test -s /var/run/postgresql/17-shop.pid
run pg_dropcluster 15 shop
outputs "dropping the old cluster, out of habit, does no harm" 1 sql "$port" 'table t'
outputs 'earlier history has its settings' 7MB pagefs psql "main@$then" -XAtc 'show work_mem'

PAGEFS_FAILPOINT=upgrade-prepared run pagefs pg upgrade main --rollback --ignore commits
is "$code" 137 'going back is killed'
run pg_ctlcluster 15 shop start
ok '... and a boot would start the right one of both' pg_ctlcluster 17 shop start
says 'has Postgres 15' 'going back' pagefs pg upgrade main --rollback --ignore commits
is "$(clusters)" "15 shop $port online $M/data" '... brings the old cluster back'
ok '... with its configuration' grep -q ^promote_trigger /etc/postgresql/15/shop/postgresql.conf

pg_ctlcluster 15 shop stop
says 'has Postgres 17' 'a stopped cluster is upgraded' pagefs pg upgrade main
is "$(clusters)" "17 shop $port down $M/data" '... and stays stopped'
done_testing
