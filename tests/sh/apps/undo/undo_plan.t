#!/bin/bash
# tier: quick
# The rules of undo for later work, on a plain server. undo_plan_rules.sql has them as a table.
. "$(dirname "$0")/../../lib.sh"
need_postgres
port=$(free_port)
pg_init "$T/pg" -N && pg_start "$T/pg" "$port" fsync=off client_min_messages=warning ||
    bail 'no server'

mapfile -t plan < <(grep -o 'apps/undo/plan/plan_\w*\.sql' "$top/apps/undo/script_write.c")
(cd "$top" && cat apps/undo/script_settings.sql "${plan[@]}" \
    tests/sh/apps/undo/undo_plan_{input,rules}.sql) >"$T/sql"
sql "$port" '' -f - <"$T/sql" >"$T/said" 2>&1 || bail "$(<"$T/said")"
while IFS='|' read -r name got expected; do
    is "$got" "$expected" "$name"
done < <(sql "$port" 'table results')
pg_stop "$T/pg" immediate
done_testing
