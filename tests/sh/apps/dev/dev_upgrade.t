#!/bin/bash
# tier: integration
# dev upgrade where pg_upgrade fails, as that of 18.6 does for any table of 15.20.
. "$(dirname "$0")/../../dev_lib.sh"
choose_postgres_since 18
older=$(unpacked_postgres 15)
test -x "$older/postgres" || skip_all 'needs tests/fetch-postgres.sh 15'
developer

quietly dev init shop.dump --pg-bindir "$older" && url=$(dev up) || bail 'no project'
at "$url" 'insert into orders values (4); create unlogged table cache as select 7'
work=$(project_dir)/mount/branches/~upgrade
spawn "${as_me[@]}" pagefs dev upgrade --pg-bindir "$PGBIN"
wait_for 60 me test -s "$work/data/postmaster.pid" && end_process KILL $!
is_cleaned_up() { dev list && ! me test -e "$work" && ! pgrep -f "$work"; }
ok 'the next command cleans up after a killed upgrade' wait_for 30 is_cleaned_up

at "$url" 'create table unlinkable (f regproc)'
tells 0 'unlinkable.*dumped' "it is upgraded, with pg_upgrade's reason" \
    dev upgrade --pg-bindir "$PGBIN"
says "^$PGMAJOR" '... under the same URL' at "$url" 'show server_version'
outputs '... with its rows, and their owner' 'the app|4' \
    at "$url" "select (select tableowner from pg_tables where tablename = 'orders'), ($count)"
outputs '... also in an unlogged table' 7 at "$url" 'table cache'
quietly dev reset
outputs '... and so is the import' 3 at "$url" "$count"
echo 'SELECT 1 / 0;' >>shop.dump
tells 4 'division by zero' 'a newer dump loads, even past an error' dev init shop.dump --keep-going

repository edited
pagefs() { me env -u PGUSER pagefs "$@"; }
echo 'CREATE SCHEMA s;' >small.dump
quietly dev init small.dump --pg-bindir "$older" && quietly dev delete main &&
    quietly pagefs pg start imported --pg-bindir "$older" -p 6000 \
        --set "unix_socket_directories=$T/home" &&
    me "$PGBIN/psql" -Xqh "$T/home" -p 6000 -U nobody -c 'create schema mine' &&
    quietly pagefs pg stop imported && quietly dev upgrade --pg-bindir "$PGBIN" || bail 'no upgrade'
fails 1 'data of its own' 'an import that was written to is still protected' dev init small.dump
done_testing
