#!/bin/bash
# tier: quick
# postgres: each version
# Behaviour that Postgres doesn't promise (docs/design/postgres-internals.md), as far as no test of
# a command would notice a change.
. "$(dirname "$0")/../../lib.sh"
need_postgres
masks=$(dirname "$0")/../../../../apps/mask

port=$(free_port)
pg_init "$T/data" -N && pg_start "$T/data" "$port" fsync=off || bail 'no server'

printf '%s\n' >>"$T/data/pg_hba.conf" 'hostssl all all ::1/128 md5' 'host all all ::1/128 no_such'
is "$(sql "$port" 'select array_agg(type) from pg_hba_file_rules where error is not null')" \
    '{hostssl,NULL}' 'only a rule that keeps the server from starting lacks its type'

spawn "$PGBIN/pg_receivewal" -p "$port" -nD "$PGLOGS"
has_child() { pgrep -P "$(head -n1 "$T/data/postmaster.pid")" -f "$1"; }
ok "a sender's title says what it is" wait_for 60 has_child walsender
ok "... and the checkpointer's" has_child checkpointer

# whole_rows QUERY [SQL]: whether a mask takes it for one that may read whole rows.
whole_rows() {
    "$PGBIN/psql" -p "$port" -XAtq -v ON_ERROR_STOP=1 -f "$masks/mask_tools.sql" \
        -f "$masks/mask_rewrite.sql" -c "create temp view probe as $1; ${2-}" \
        -c "select pg_temp.may_use_whole_rows('probe')" | tail -n1
}
is "$(whole_rows 'select to_json(a) from pg_am a')" t 'a mask sees that a rule reads whole rows'
is "$(whole_rows 'select amname from pg_am')" f '... and that another does not'
is "$(whole_rows 'select amname from pg_am' \
    "create or replace temp view mask_whole_row as select '' as p")" t \
    "... and trusts none if the parse tree doesn't tell"
is "$(sql "$port" "create temp table u (a text, b text); create index on u (lower(b));
    select substring(indexprs::text from ':varattno (\\d+) ') from pg_index
    where indrelid = 'u'::regclass")" 2 "an index's expression names its column"
pg_stop "$T/data"

# The pid in a stale lock file has passed to another process of the same user.
spawn setpriv --reuid postgres sleep 600
wait_for 30 grep -qx sleep "/proc/$!/comm" # until then it may still be root's
printf '%s\n' $! "$T/data" >"$T/data/postmaster.pid" && chown postgres "$T/data/postmaster.pid"
single() { as_postgres env "$@" "$PGBIN/postgres" --single -D "$T/data" <<<"select 'a' || 'b'"; }
fails 1 'lock file' 'a pid that lives keeps a server from starting' single
says '"ab"' '... unless it is said to be harmless' single "PG_GRANDPARENT_PID=$!"
done_testing
