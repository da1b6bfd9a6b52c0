#!/bin/bash
# The pause of `pagefs move` under 200 transactions a second, from a directory to a file:// store
# and on to a new directory. As root:
#
#     PAGEFS_BIN=$PWD/build/gcc-release/bin tests/bench/move.t [SCALE]
#
# Each move begins right after pgbench has loaded its tables at that scale.
. "$(dirname "$0")/../sh/lib.sh"
. "$(dirname "$0")/../sh/ledger.sh"
need_postgres
need_mounts

m=$T/m port=$(free_port)
mkdir "$T/store"
mkvol "$T/first" && mount_vol "$T/first" "$m" -o branch=main && pg_init "$m/data" &&
    quietly pagefs pg start main -V "$m" --port "$port" && ledger_open "$port" || bail 'no server'
load() { while true; do "$PGBIN/pgbench" -n -c2 -R200 -T600 "$ledger_to"; sleep 0.1; done; }

for to in "file://$T/store" "$T/second"; do
    quietly "$PGBIN/pgbench" -iq -s "${1-3}" "$ledger_to" || bail 'no data'
    spawn load
    loader=$!
    ledger_check 'the load'
    diag "$(ledger_ask 'select pg_size_pretty(pg_database_size(current_database()))')"
    began=$SECONDS
    ok "a move to ${to##*/}" pagefs move "$m" "$to"
    diag "it took $((SECONDS - began)) s"
    ledger_check 'the move'
    end_process KILL "$loader"
    ledger_ask "select pg_terminate_backend(pid) from pg_stat_activity
        where application_name = 'pgbench'" >/dev/null
done
ledger_close
quietly pagefs pg stop main -V "$m"
quietly pagefs umount "$m"
done_testing
