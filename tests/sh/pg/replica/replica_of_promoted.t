#!/bin/bash
# A replica of a server that was promoted a moment ago, and hasn't completed a checkpoint since.
# tier: full
. "$(dirname "$0")/../../lib.sh"
need_postgres

first=$(free_port) second=$(free_port) m=$T/m
export PAGEFS_VOLUME=$m
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && pg_init "$m/data" -N --wal-segsize=1 ||
    bail 'no cluster'
echo 'checkpoint_timeout = 1d' >>"$m/data/postgresql.conf"

# Postgres spreads that checkpoint over most of the day, since the recovery has changed pages.
pg_start "$m/data" "$first" && sql "$first" 'create table t as select generate_series(1, 9999)' &&
    pg_stop "$m/data" immediate && as_postgres touch "$m/data/standby.signal" &&
    pg_start "$m/data" "$first" && quietly sql "$first" 'select pg_promote(true, 600)' ||
    bail 'no promotion'
says 'Minimum recovery ending location: +0/[1-9A-F]' 'the control file is still that of a standby' \
    "$PGBIN/pg_controldata" "$m/data"

ok 'a replica is made at once' pagefs pg replica main -p "$second"
adopt "$(head -n1 "$m/.pagefs/branches/main-replica/data/postmaster.pid")"
outputs '... and has the data' 9999 sql "$second" 'select count(*) from t'
quietly pagefs pg stop main-replica
pg_stop "$m/data" immediate
umount_vol "$m"
done_testing
