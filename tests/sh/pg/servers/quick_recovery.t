#!/bin/bash
# tier: full
# postgres: each version
# A private copy gets buffers for a long recovery, and has the same rows however that ends.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

export PAGEFS_VOLUME=$m PAGEFS_LAZY_REDO=off
mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop 'autovacuum = off' 'checkpoint_timeout = 1h' 'max_prepared_transactions = 1' <<SQL
create table t with (fillfactor = 10) as select 1 n, repeat('x', 500) from generate_series(1, 4500);
SQL
state="select sum(n), pg_size_bytes(current_setting('shared_buffers')) > 64 << 20 from t"
# past [OPTION…] POINT: its sum, whether it has more buffers, and the timeline on which it writes.
past() {
    pagefs psql "$@" -XAtq -d shop -c "$state" \
        -c 'select left(pg_walfile_name(pg_current_wal_insert_lsn()), 8)::int' | xargs
}
change() { sql "$port" "begin; update t set n = $1; select txid_current(); commit" -d shop; }

outputs 'a short recovery' '4500|f 1' past main
quietly change 2 && xid=$(change 3)
outputs 'a long one ends by a promotion, after the last commit' '13500|t 2' past main
outputs '... or at an exact point' '9000|t 2' past "main@before-xid:$xid"
outputs "... unless the user's settings concern it" '13500|t 1' past --set hot_standby=on main
mkdir "$m/branches/standby" && as_postgres touch "$m/branches/standby/data/standby.signal"
outputs "a standby's copy" '13500|t 2' past standby

gateway_start --volume "shop=$m" || bail 'no gateway'
outputs "a gateway's database" '13500|t' at "$(pagefs db create copy)" "$state"
url=$(pagefs db url copy) pidfile=$m/branches/copy/data/postmaster.pid
left=$(tail -n+2 "$pidfile") && quietly pagefs db stop copy
printf '%s\n' "$(head -n1 "$data/postmaster.pid")" "$left" | as_postgres tee "$pidfile" >/dev/null
outputs '... wakes although another server has its old pid' 13500 at "$url" 'select sum(n) from t'
if has_lazy_redo; then
    gateway_stop && PAGEFS_LAZY_REDO=require gateway_start --volume "shop=$m" || bail 'no gateway'
    outputs 'a lazy recovery needs no buffers' '13500|f' at "$(pagefs db create lazy)" "$state"
fi
ok 'the gateway ends' gateway_stop

"$PGBIN/psql" -Xq -p "$port" -d shop <<SQL
create unlogged table scratch as select 1 n;
begin; insert into t values (1); prepare transaction 'open';
SQL
outputs 'prepared transactions and unlogged tables are as after a crash' 'open|0 13500|t 2' \
    past main -c 'select gid, (select count(*) from scratch) from pg_prepared_xacts'
PGOPTIONS='-c allow_in_place_tablespaces=on' sql "$port" "create tablespace inside location ''"
outputs 'an in-place tablespace allows no promotion' '13500|t 1' past main
sql "$port" 'drop tablespace inside'

pg_stop "$data" && pg_start "$data" "$port" wal_level=minimal max_wal_senders=0 && quietly change 4
outputs 'wal_level=minimal allows no promotion' '18000|t 1' past main
pg_stop "$data" immediate
done_testing
