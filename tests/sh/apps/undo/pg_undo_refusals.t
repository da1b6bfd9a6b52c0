#!/bin/bash
# tier: full
# Follows the advice that undo gives in words.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

# then_works ARGUMENT…: the undo that was advised gives all orders their buyers.
then_works() {
    ok '... and the advice works' pagefs undo --apply "$@"
    is "$(buyers)" '1:u1 2:u2 3:u3 4:u4' '... with all rows'
}

shop && mistake 'delete from orders' && first=$xid
PGDATABASE=spared mistake 'create table elsewhere as select 1'
fails 1 'choose one with --database' 'transactions in two databases' undo "$first"
then_works --since "before-xid:$first" --database postgres --kind insert,delete

shop && mistake 'drop table orders' && q 'alter table users rename to people'
fails 1 'leave --batch out' 'a dropped table in batches' undo --batch 1
fails 1 'rename it back first' '... whose parent has another name' undo
q 'alter table people rename to users' && then_works "$xid"

shop && mistake 'delete from users; create role intern'
fails 1 'table takes back its part' 'a transaction has also made a role' undo
ok '... and the advice works' undo --table users
fails 1 'already taken back.*--table chooses others' 'a table comes twice' undo -t users -t orders
then_works "$xid" --table orders

shop && q 'create table notes as select 1 n' && mistake 'delete from orders; delete from notes'
q 'drop table notes'
fails 1 'dropped since; --table chooses others' 'one of the tables is gone' undo
then_works "$xid" --table orders

shop && mistake 'delete from orders where id = 1' && first=$xid && mistake 'truncate orders'
fails 1 "$xid has truncated.*take that back first" 'a later TRUNCATE' pagefs undo -n "$first"
quietly undo && then_works "$first"

shop && mistake 'alter table users drop name' && first=$xid && mistake 'alter table users add w int'
fails 1 'changed again since; take that back first' 'a later migration' pagefs undo -n "$first"
says " $xid " '... is found as the refusal says' eval "${err##*its XID: }"
quietly undo && then_works "$first"

shop && mistake 'alter table users drop name' && pagefs undo "$xid" >"$T/sql" 2>/dev/null
q 'create table notes ()'
fails 3 'schema has changed.*undo again' 'SQL for an older schema' q '' -f "$T/sql"
then_works "$xid"

shop && mistake 'delete from orders' && pagefs undo "$xid" --batch 1 >"$T/sql" 2>/dev/null
sed '/^COMMIT AND CHAIN/q' "$T/sql" >"$T/first" && quietly q '' -f "$T/first"
fails 3 'batches were committed.*undo again' 'SQL that has run in part' q '' -f "$T/sql"
then_works "$xid"

shop && q "create schema own; set search_path = public, own;
    create function own.yes() returns bool language sql as 'select true';
    create function fits() returns bool language plpgsql as 'begin return yes(); end';
    alter table orders add check (fits())"
mistake 'delete from orders'
fails 1 'public.fits.*ALTER FUNCTION' 'a function needs a search_path' undo
q 'alter function fits set search_path = own' && then_works "$xid"

shop && mistake 'alter table users add w text' && first=$xid
q "update users set w = 'kept' where id = 1" && mistake 'delete from orders'
fails 1 'apply --one-by-one --side-table \w+ takes' 'a new column was filled between two mistakes' \
    undo -n "$first"
then_works "$first" "$xid" --one-by-one --side-table aside
is "$(q "select data->>'w' from aside")" kept '... and its value is set aside'
pg_stop "$m/pg" immediate
done_testing
