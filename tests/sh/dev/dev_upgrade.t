#!/bin/bash
# tier: integration
# dev upgrade where pg_upgrade fails, as that of 18.6 does for any table of 15.20.
. "$(dirname "$0")/../dev_lib.sh"
choose_postgres_since 18
older=$(unpacked_postgres 15)
test -x "$older/postgres" || skip_all 'needs tests/fetch-postgres.sh 15'
developer

quietly dev init shop.dump --pg-bindir "$older" && url=$(dev up) || bail 'no project'
at "$url" 'insert into orders values (4); create unlogged table cache as select 7'
ok 'it is upgraded' dev upgrade --pg-bindir "$PGBIN"
says "^$PGMAJOR" '... under the same URL' at "$url" 'show server_version'
outputs '... with its rows, and their owner' 'the app|4' \
    at "$url" "select (select tableowner from pg_tables where tablename = 'orders'), ($count)"
outputs '... also in an unlogged table' 7 at "$url" 'table cache'
quietly dev reset
outputs '... and so is the import' 3 at "$url" "$count"
echo 'SELECT 1 / 0;' >>shop.dump
tells 4 'division by zero' 'a newer dump loads, even past an error' dev init shop.dump --keep-going
done_testing
