#!/bin/bash
# tier: full
# postgres: each version
# Exact points where a cluster's history is not one plain line: on a replica, across a fail-over,
# within a DROP DATABASE, and where the WAL can't tell them.
. "$(dirname "$0")/../../lib.sh"
need_postgres

export PAGEFS_VOLUME=$T/m
m=$T/m B=$T/m/.pagefs/branches port=$(free_port) second=$(free_port)
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main &&
    pg_init "$m/data" -N --wal-segsize=1 || bail 'no cluster'
printf '%s\n' >>"$m/data/postgresql.conf" "port = $port" 'shared_buffers = 8MB' \
    'autovacuum = off' 'full_page_writes = on' 'wal_compression = on'

keep() { adopt "$(head -n1 "$1/postmaster.pid")"; }
q() { sql "$port" "$1"; }
add() { q "insert into t values ($1) returning txid_current()"; }
rows() { pagefs psql "$1" -XAtc 'select sum(n) from t'; }
has() { test "$(sql "$1" 'select sum(n) from t')" = "$2"; }
now() { date -u +%FT%T.%NZ; }
quietly pagefs pg start main && keep "$m/data" || bail 'no server'
q 'create table t (n int)'

# ---- a replica and a fail-over -------------------------------------------------------------------

quietly pagefs pg replica main -p "$second" && keep "$B/main-replica/data" || bail 'no replica'
one=$(add 1) time=$(now) two=$(add 2)
wait_for 60 has "$second" 3 || bail 'it does not follow'
outputs "a replica's branch has points" 1 rows "main-replica@before-xid:$two"
quietly pagefs pg promote main-replica -p "$port" && keep "$m/data" || bail 'no fail-over'
four=$(add 4)
add 8 >"$T/.out"
is "$(rows "main@xid:$one") $(rows "main@$time") $(rows "main@xid:$four")" '1 1 7' \
    'they are exact on both sides of a fail-over'

# ---- DROP DATABASE while others commit -----------------------------------------------------------

q 'create database d'
checkpointer=$(q "select pid from pg_stat_activity where backend_type = 'checkpointer'")
kill -STOP "$checkpointer"
spawn sql "$port" 'drop database d'
dropping=$!
dropper() {
    q "select backend_xid from pg_stat_activity where wait_event ~ '^Checkpoint'" | grep .
}
wait_for 60 dropper && xid=$(dropper)
add 16 >"$T/.out"
kill -CONT "$checkpointer"
wait "$dropping"
fails 1 'others have committed' 'no point has both that database and their commits' \
    pagefs branch create c --from "main@before-xid:$xid"
outputs '... the one that is named has the database' d \
    pagefs psql "main@${err##*@}" -XAt -d d -c 'select current_database()'

# ---- WAL that tells nothing ----------------------------------------------------------------------

quietly pagefs pg stop main
install -do postgres "$T/outside" && mv "$m/data/pg_wal" "$T/outside" &&
    ln -s "$T/outside/pg_wal" "$m/data"
pg_start "$m/data" "$port" || bail 'no server'
time=$(now)
pg_stop "$m/data"
tells 0 'only approximate' 'a time works with WAL outside the volume, and says what it is' \
    pagefs snapshot create outside --of "main@$time"

# The server ends so soon after the time that both fall between the same two time marks.
touch "$m/data/postmaster.pid" && sleep 0.2
: >"$m/marked" && time=$(now) && rm "$m/data/postmaster.pid"
tells 0 'only approximate' '... also if the server stops at once' \
    pagefs snapshot create stopping --of "main@$time"

done_testing
