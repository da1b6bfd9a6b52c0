#!/bin/bash
# tier: full
# The commands of the guide "Something was deleted" do what it says, on a served volume; and what
# bisect takes for an answer.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../examples.sh"
need_postgres
need jq

export PAGEFS_VOLUME=$T/here
served_plain_up && elsewhere here branch=main || bail 'no served volume'
pg_init "$T/here/data" -N --wal-segsize=1 &&
    pg_start "$T/here/data" 5432 autovacuum=off || bail 'no server'
shop() { sql 5432 "$1" -d shop; }
xid_of() { shop "$1; select txid_current()"; }
state='select count(*), sum(hashtext(orders::text)) from orders where id <= 2000'

sql 5432 'create database shop'
shop "create schema sales; alter database shop set search_path = sales"
shop "create table orders (id int primary key, item text);
    insert into orders select n, 'item ' || n from generate_series(1, 2000) n"
shop checkpoint
kept=$(shop "$state") since=$(now)
shop "insert into orders values (2001, 'before')"
xid=$(xid_of 'delete from orders where id <= 2000')
shop "insert into orders values (2002, 'later')"

# ---- the guide -----------------------------------------------------------------------------------

guide=docs/guides/deleted.md
ok 'the guide fits on a screen' test "$(wc -l <"$top/$guide")" -le 40
step() { bash -eo pipefail -c "$(examples "$guide" "$1" | sed "s/12:00/$since/; s/7421/$xid/g")"; }
says "$xid.*orders.*changed with transaction $xid:.*before: t.*after: +f.*$xid.*orders" \
    'pg log and bisect find the DELETE' step 1
like "$out" "pg diff -V .* -d shop main@before-xid:$xid main@xid:$xid.*undo -V .* main $xid" \
    '... and bisect says what to type'
says 'orders.*item 2000' 'pg diff shows its rows' step 2
says 'item 2000' 'undo prints them, and takes it back' step 3
is "$(shop "$state") $(shop 'select count(*) from orders')" "$kept 2002" '... later work stays'
says orders 'pg du has the table' pagefs pg du

# ---- answers -------------------------------------------------------------------------------------

shop checkpoint
first=$(xid_of "create table notes as select generate_series(1, 20) n")
drop=$(xid_of 'drop table notes')
bisect() { pagefs bisect main --since "xid:$first" "$@"; }
json '[.transaction.xid, .answer_before.rows, .answer_after.sqlstate, .changed_again, .servers]' \
    "[$drop,20,\"42P01\",false,4]" 'a missing table is an answer' \
    bisect -d shop --json 'select n from notes order by random()'
prints 1 'same at both ends:.*2002' 'the same answer at both ends is said' \
    bisect -d shop 'select count(*) from orders'
fails 1 'not with a commit' 'an answer that changes by itself names no transaction' \
    bisect -d shop 'select clock_timestamp()'
fails 1 'no answer at.*cancel' 'a query that is cancelled has no answer' \
    bisect 'select pg_cancel_backend(pg_backend_pid()), pg_sleep(100)'
fails 2 'since is missing' 'the beginning must be given' pagefs bisect 'select 1'

first=$(xid_of 'create table last ()')
sql 5432 'drop database shop'
json '[.answer_before.rows, .answer_after.sqlstate]' '[0,"3D000"]' \
    'a missing database is an answer' bisect -d shop --json 'table last'
is "$(pagefs branch list -H | cut -f1)" main 'no branch is left'
pg_stop "$T/here/data" immediate
done_testing
