#!/bin/bash
# tier: full
# postgres: each version
# pagefs undo and pg diff, where the rows alone don't tell what is right.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

# ---- later work on the same rows -----------------------------------------------------------------

both "create table users (id int primary key, email text unique, plan text, visits int);
    insert into users select i, 'm' || i, 'paid', 0 from generate_series(1, 7) i"
mistake "update users set plan = 'free' where id <> 5;
    savepoint s; update users set plan = 'free' where id = 5"
both "update users set visits = 7, email = 'new' where id = 1;
    update users set plan = 'trial' where id in (2, 3, 6);
    update users set plan = 'free' where id in (3, 6); update users set visits = 1 where id = 6;
    delete from users where id = 7; insert into users values (7, 'another', 'free', 0)"
q vacuum
json "$reasons" 'users(2: it was changed again
users(3: it was written again, with the same values
users(6: it was written again, in the same columns
users(7: it may have been replaced; merge goes by its values' \
    'a later write of the same column is a conflict' undo -j
is "$(q "select count(*) from users where xmax <> 0")" 0 '... found before any row is locked'
says 'except for 4 skipped' 'the other rows are taken back' undo --on-conflict skip
as_if_spared '... by column' 'table users order by id'

# The client has locked a row, and wants one of undo's as soon as that waits for it.
mistake 'update users set visits = 100' && first=$xid && mistake 'update users set visits = 200'
spawn q "do \$\$ begin perform from users where id = 3 for update;
    while not exists (select from pg_locks where not granted) loop perform pg_sleep(0.02); end loop;
    perform from users for update; update users set plan = 'late' where id = 3; end \$\$"
client=$!
q "update users set plan = 'late' where id = 3" -d spared
holds_a_row() { test "$(q "select 1 from pg_stat_activity where wait_event = 'PgSleep'")"; }
wait_for 60 holds_a_row
ok 'undo gives way to a client that needs its rows' undo
ok '... so neither ends in a deadlock' wait "$client"
xid=$first
ok "its writes are no conflict for an earlier mistake's undo" undo
as_if_spared '... and both are gone' 'table users order by id'

both 'create table orders (what text primary key, buyer int references users)'
mistake 'delete from users where id = 5'
q "insert into users values (5, 'newcomer'); insert into orders values ('a book', 5)"
prints 1 'by a row with children in public.orders' "overwrite gives no row another's children" \
    undo --on-conflict overwrite

# ---- later changes of the schema -----------------------------------------------------------------

both "create table a (id int primary key); insert into a values (1), (2);
    create table rewritten as table a; create table old as table a;
    alter table old add check (id > 1) not valid;
    create schema own; set search_path = public, own;
    create function own.plain(int) returns int immutable language sql as 'select 1';
    create function slug(int) returns int immutable language plpgsql
        as 'begin return plain(1); end';
    create table posts (id int check (slug(id) > 0)); insert into posts values (1)"
mistake 'delete from a where id = 1; delete from rewritten where id = 1; drop table old;
    delete from posts'
both "alter table a add consents bool not null default false, add tags text[] default '{\"a,\",b}',
        add note text;
    alter table a alter consents set default true, alter tags drop default,
        alter note set default 'new';
    alter table rewritten add n int default 1; alter table rewritten alter n set default 2"
both 'vacuum full rewritten'
fails 1 'function public.slug.*SET search_path' 'a function that needs a search_path is named' undo
q 'alter database postgres set search_path = public, own'
json "$reasons" \
    "rewritten(1: its value in the new column n isn't known; overwrite gives it the default" \
    'after a rewrite, a new column is a conflict' undo -j --on-conflict skip
as_if_spared 'otherwise it has the value of old rows' 'table a order by id'
as_if_spared 'rows come back under a constraint that is NOT VALID' "select id,
    pg_get_constraintdef(oid) from old, pg_constraint where conrelid = 'old'::regclass order by id"
both 'alter function slug set search_path = own'

# ---- diffs ---------------------------------------------------------------------------------------

diff_as() { pagefs pg diff -d postgres -f "$1" "main@$2:$xid" "main@$3:$xid" "${@:4}"; }
apply() { diff_as sql "$1" "$2" >"$T/sql" && q '' -d spared -v ON_ERROR_STOP=1 -f "$T/sql"; }
schema() { "$PGBIN/pg_dump" -s -p "$port" "$1" | grep -vE '^\\(un)?restrict '; }

q 'create role reader; create role migrator'
both 'alter default privileges in schema public grant select on tables to reader'
mistake "alter default privileges for role migrator in schema public
        grant select on tables to reader;
    insert into users values (16, '=1+\"1\"', ' @a', -3)"
says $'6,"\'=1\\+""1""","\' @a",-3$' 'a spreadsheet gets no formulas' \
    diff_as spreadsheet before-xid xid -t users
ok "the SQL for a second role's default privileges" apply before-xid xid
as_if_spared '... has them' 'select defaclrole, defaclacl from pg_default_acl order by 1'

before=$(schema spared)
mistake 'drop schema public cascade'
ok 'the SQL for dropping the schema public' apply before-xid xid
as_if_spared '... drops it' "select count(*) from pg_namespace where nspname = 'public'"
if test "$(q 'show server_version_num')" -ge 150000; then
    ok '... and the reverse' apply xid before-xid
    is "$(schema spared)" "$before" '... makes it again'
else
    fails 1 't express.*schema "public"' '... and the reverse is refused' apply xid before-xid
fi
pg_stop "$m/pg" immediate
done_testing
