#!/bin/bash
# tier: full
# A gateway on a follower tells its users when their data is old.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../gateway_lib.sh"
. "$(dirname "$0")/../gateway_db_lib.sh"
. "$(dirname "$0")/../follow.sh"

production 'wal_keep_size = 64MB'
quietly follow "postgresql://app:$secret@127.0.0.1:$port" && gateway_start --volume "shop=$m" ||
    bail 'no gateway'
transfer && catches_up
run pagefs db create fresh
is "$code $err" '0 ' 'a database is created without a warning'
is "$("$PGBIN/psql" "$out" -XAtc "$digest")" "$(sql "$port" "$digest")" "... with production's data"
kill_agent && wait_for 60 has_problem "doesn't report"
tells 0 'stopped following production, and is current as of 20' 'old data is reported' \
    pagefs db create stale
tells 0 'stopped following' '... also by a reset' pagefs db reset fresh
gateway_stop
pg_stop "$prod"
done_testing
