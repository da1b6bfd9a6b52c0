#!/bin/bash
# tier: integration
# An upgrade finds stale indexes by checking them, also by rows that its rehearsal hasn't seen.
# Postgres 17 no longer splits words at a soft hyphen, which no release note says. OLD=13 chooses
# another old version.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
need_two_postgres "${OLD-15}" 17
port=$(free_port)
export PAGEFS_VOLUME=$T/v
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main &&
    pg_init "$T/m/data" -N --wal-segsize=1 -E UTF8 --locale=C.UTF-8 &&
    quietly pagefs pg start main -p "$port" || bail 'no server'

word="U&'Kranken\\00ADkasse'" tables='early late slow fine'
sql "$port" "create role app; grant create on schema public to app; set role app;
    create function words(text) returns tsvector immutable language plpgsql as 'begin
        assert current_user = ''app''; return to_tsvector(''simple'', \$1); end'"
for table in $tables; do
    sql "$port" "set role app; create table $table as select 'w' || generate_series(1, 9999) body;
        create index on $table using gin (words(body))"
done
sql "$port" "set role app; insert into early values ($word);
    alter table fine enable row level security, force row level security;
    create policy everything on fine using (true)"
rebuilt() { sed -n 's/.* rebuilds the index public.\([a-z]*\)_words.*/\1/p' "$1" | xargs; }
has_copy() { branches | grep upgrade-; }

# upgrade_while COMMAND...: runs the command after the rehearsal has made its copy.
upgrade_while() {
    spawn pagefs pg upgrade main
    local command=$!
    log=$T/spawn.$command.log
    wait_for 60 has_copy && kill -STOP "$command"
    "$@"
    kill -CONT "$command"
    wait "$command"
}
found() {
    sql "$port" "set role app; set enable_seqscan = off;
        select count(*) from $1 where words(body) @@ plainto_tsquery('simple', $word)"
}

sql "$port" "create table parts (body text) partition by list (length(to_tsvector('simple', body)));
    create table part_1 partition of parts for values in (1);
    create table part_2 partition of parts default; insert into parts values ('one'), ($word)"
fails 1 'partitioned by.*public.part_2 in postgres.*--ignore collations' \
    'a row that belongs into another partition now is an obstacle' pagefs pg upgrade main --dry-run
sql "$port" 'truncate part_2'

ok 'an upgrade with late rows' upgrade_while sql "$port" "set role app;
    update late set body = $word where body = 'w5000'; insert into fine values ('plain')" ||
    diag "$(<"$log")"
is "$(rebuilt "$log")" 'early late' '... rebuilds the stale indexes, and only those'
is "$(found early) $(found late)" '1 1' '... which find their rows'

sql "$port" 'create table since ()'
fails 1 'loses 1 commit.*--ignore commits' 'a rollback refuses to lose a commit' \
    bash -c 'pagefs pg upgrade main --rollback >&2'
echo signed >"$T/m/contract"
fails 1 'such as contract.*--ignore files' '... or a file' \
    pagefs pg upgrade main --rollback --ignore commits
says 'until you delete it' '... and with consent, keeps them for good' \
    pagefs pg upgrade main --rollback --ignore commits,files

# This row is on disk before the rehearsal, and its commit changes no page of the table.
mkfifo "$T/commands"
spawn "$PGBIN/psql" -XqAt -p "$port" -f "$T/commands"
exec {commands}<>"$T/commands"
echo "set role app; begin; insert into slow values ($word); select 'open';" >&"$commands"
wait_for 60 grep open "$T/spawn.$!.log"
commit() { echo 'commit;' >&"$commands" && wait_for 60 is_committed; }
# The snapshot tells without reading the row, which would set a hint in its page.
is_committed() { test "$(sql "$port" 'select txid_snapshot_xip(txid_current_snapshot())')" = ''; }
sql "$port" 'create table later ()'
ok 'an upgrade during a long transaction' upgrade_while commit || diag "$(<"$log")"
is "$(found slow)" 1 '... finds its row, too'
exec {commands}>&-

# A client commits after the check, while the command waits for its checkpoint.
checkpointer=$(sql "$port" "select pid from pg_stat_activity where backend_type = 'checkpointer'")
kill -STOP "$checkpointer"
spawn pagefs pg upgrade main --rollback
command=$!
is_past_check() {
    test "$(sql "$port" "select count(*) from pg_stat_activity where query = 'checkpoint'")" = 1
}
wait_for 60 is_past_check && sql "$port" 'create role last'
kill -CONT "$checkpointer"
wait "$command"
like "$? $(<"$T/spawn.$command.log")" '^1 .*stopping.*runs Postgres 17.*--ignore commits' \
    'a commit just before the stop makes a rollback back out'
ok '... and is there' sql "$port" 'drop role last'
quietly pagefs pg stop main
done_testing
