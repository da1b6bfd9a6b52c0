#!/bin/bash
# tier: full
# pagefs pg log on a served volume: with several clients, across a fail-over, and after history has
# been removed.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_postgres
need jq pagefs-safekeeper pagefs-pageserver

export PAGEFS_VOLUME=$T/m
m=$T/m port=$(free_port) second=$(free_port)
served_plain_up && elsewhere m branch=main && pg_init "$m/data" -N --wal-segsize=1 ||
    bail 'no cluster'
printf '%s\n' >>"$m/data/postgresql.conf" "port = $port" 'shared_buffers = 8MB' \
    'min_wal_size = 2MB' 'max_wal_size = 2MB'

keep() { adopt "$(sql "$1" "select pg_read_file('postmaster.pid')" | head -n1)"; }
q() { sql "$port" "$1"; }
listed() { pagefs pg log -H --kind insert "$@" 2>"$T/log.err" | cut -f2,4 | sort; }
stored() { q "select x, count(*) from t where x > $1 group by x" | tr '|' '\t' | sort; }
work() { quietly "$PGBIN/pgbench" -n -p "$port" -c 4 -t 25 -f "$T/script"; }
cat >"$T/script" <<'END'
\set n random(1, 40)
begin;
insert into t select txid_current(), repeat('x', 900) from generate_series(1, :n);
savepoint s;
insert into t values (txid_current());
\if :n % 2
rollback to s;
\endif
\if :n % 5
commit;
\else
rollback;
\endif
END
quietly pagefs pg start main && keep "$port" || bail 'no server'
q 'create table t (x bigint, pad text)'
quietly pagefs pg replica main -p "$second" && keep "$second" || bail 'no replica'
work
one=$(q 'insert into t values (txid_current()) returning x') time=$(q 'select clock_timestamp()')
work
quietly pagefs pg promote main-replica -p "$port" && keep "$port" || bail 'no fail-over'
work

is "$(listed)" "$(stored 0)" 'the list agrees with the table, across a fail-over'
is "$(listed --since "$time")" "$(stored "$one")" '... since a time before it'
is "$(listed --since "xid:$one")" "$(stored "$one")" '... since a point before it'
is "$(listed -V "pagefs://$ps_address")" "$(stored 0)" '... and from the pageserver'

q 'checkpoint'
# The mount keeps the state that it stands on until it asks for a newer one.
is_removed() { quietly pagefs gc && left=$(pagefs pg log -H --kind insert) && test -z "$left"; }
quietly pagefs retention --time 0 && wait_for 120 is_removed || bail 'the history stays'
quietly pagefs retention --time 1h
last=$(q 'insert into t values (txid_current()) returning x')
tells 0 "$last.*history begins at" 'it says where the history begins' pagefs pg log --since -1h
done_testing
