#!/bin/bash
# tier: quick
# postgres: each version
# What a follower decides in SQL, and what it relies on there, on one server without a volume.
. "$(dirname "$0")/../../lib.sh"
need_postgres
cases=$(realpath "$(dirname "$0")/follow_cases.sql")
cd "$(dirname "$0")/../../../../pg/logical" || exit

port=$(free_port)
pg_init "$T/data" -N &&
    pg_start "$T/data" "$port" wal_level=logical fsync=off autovacuum=off || bail 'no server'
export PGPORT=$port PGBIN

run "$PGBIN/psql" -XAtq -v ON_ERROR_STOP=1 -F $'\1' -f "$cases"
test "$code" = 0 || bail "$err"
while IFS=$'\1' read -r name got wanted; do
    is "$got" "$wanted" "$name"
done <<<"$out"

unlike "$("$PGBIN/pg_dump")" '"shape"' "a dump doesn't have the ledger"

# The state with which a slot for this plugin is refused, after a statement.
refusal() {
    sql "$port" "$2; select pg_create_logical_replication_slot('s', '$1')" -vVERBOSITY=sqlstate 2>&1
}
like "$(refusal no_such select)" ' (58P01|42501)$' 'a plugin that is missing'
if test "$(sql "$port" "select current_setting('output_plugin_libraries', true) > ''")"; then
    like "$(refusal test_decoding 'set output_plugin_libraries = pgoutput')" ' 42501$' \
        "one that isn't allowed"
fi

# A new segment has a header, and no record yet unless the server has just written one.
ends_with_segment() {
    local end
    quietly sql "$port" 'select pg_switch_wal()'
    end=$(sql "$port" "$(<"$top/apps/follow/source_position.sql")") || return
    test $((${end##*|} % (16 << 20))) = 0
}
ok "the WAL's end is before the next page's header" succeeds_within 20 ends_with_segment
pg_stop "$T/data" immediate
done_testing
