#!/bin/bash
# tier: full
# The copies of `pagefs dev` keep the rows of unlogged tables. Other copies name those tables.
. "$(dirname "$0")/../../dev_lib.sh"
developer
quietly dev init shop.dump && url=$(dev up) || bail 'no database'
started() { at "$url" 'select pg_postmaster_start_time()'; }
rows='select count(*) from cache'
in_run() { dev run "$@" -- psql -XAtc "$rows"; }

before=$(started)
run dev run -- true
is "$code $err $(started)" "0  $before" 'without unlogged tables, a run leaves the server alone'

at "$url" 'create unlogged table cache (id serial primary key);
    insert into cache select from generate_series(1, 100)'
run me pagefs psql main -U 'the app' -XAtc "$rows"
like "$out $err" '^0 .*unlogged tables are empty.*: .*\.public\.cache$' 'psql names them'
past=@$(now)
tells 0 'are empty.*public\.cache' '... and so does the start of a past state' in_run --from "$past"

# A client of the address that stays connected.
mkfifo statements
spawn sh -c "exec '$PGBIN/psql' -XAtq '$url' <statements >answers 2>&1"
exec 7>statements
send() { echo "$1; select 'did $2';" >&7 && wait_for 30 grep -q "did $2" answers; } # SQL LABEL
send 'set work_mem = 4321' set
outputs 'a run has their rows, indexes and sequences' $'100\n101' dev run -- psql -XAtq \
    -c 'set enable_seqscan = off' -c "$rows where id > 0" \
    -c 'insert into cache default values returning id'
send 'show work_mem' show
is "$(xargs <answers)" 'did set 4321kB did show' '... and an idle client notices nothing'
prints 1 'cache is truncated, with 100 rows' 'a rehearsal has them' \
    me pagefs rehearse -- psql -Xc 'truncate cache'

send 'begin; insert into orders values (4)' begin
fails 125 'in a transaction.*--ignore unlogged' 'a run never ends a transaction' in_run
tells 0 'are empty.*public\.cache' '... but can do without the rows' in_run --ignore unlogged
send 'commit' commit
outputs '... and that transaction commits' 4 at "$url" "$count"

send 'begin; delete from orders' again
git switch -qc feature
outputs 'a new git branch has them' 100 at "$url" "$rows"
exec 7>&-

at "$url" 'delete from cache where id > 50'
feature=$(dev url feature)
git switch -q main && quietly dev reset --from feature
outputs 'a reset has them' 50 at "$url" "$rows"
outputs '... and a server with its own URL runs again' 50 at "$feature" "$rows"
outputs '... also that of a run, with its new databases' 50 dev run -- sh -c "
    psql -Xqc 'create database tests' -c '\\c tests' -c 'create unlogged table t as select 7' &&
    pagefs dev reset --from \$PAGEFS_DB >/dev/null && psql -XAtc '$rows'"
outputs '... which the reset has, too' 7 at "${url%/*}/tests" 'table t'
done_testing
