#!/bin/bash
# tier: full
# undo gives no restored row to a parent that has merely taken the old one's key, however it got
# that.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

replace="delete from users where id = 1; insert into users values (1, 'new')"
# only_first_is_orphan NAME: the first user was replaced, and the others get their orders back.
only_first_is_orphan() {
    tells 1 'parent in public.users was replaced.*conflicts: 1;' "$1" undo
    ok '... and can be skipped' as_chosen skip
    is "$(buyers)" '2:u2 3:u3 4:u4' '... for the other rows'
}

user_key=unique shop && mistake 'delete from orders'
q "update users set visits = 1; update users set id = 9 where id = 1; insert into users values (8)"
q 'update users set id = 1 where id = 8' && q vacuum && q 'update users set visits = 2'
only_first_is_orphan 'updates pass a key on, in a table without a primary key'

shop && mistake "delete from orders; update users set plan = 'wrong' where id = 4"
begin_client 'perform from users where id = 4 for update' "$undo_waits" \
    "$replace; update users set visits = 1"
says 'was replaced.*except for 1 skipped' 'a parent is replaced while the command runs' \
    undo --on-conflict skip
is "$(buyers)" '2:u2 3:u3 4:u4' '... and those that are only updated get their rows'

shop && mistake 'delete from orders' && q "alter table users alter visits type int8; $replace"
only_first_is_orphan 'a transaction rewrites the table, and replaces a row'

shop && mistake 'delete from orders'
q "alter table users alter visits type int8; update users set plan = 'x'" && q 'vacuum full users'
q 'alter table users alter id type int8' && q "$replace"
only_first_is_orphan 'rewrites alone replace nothing'

shop && mistake 'delete from orders'
q "create table copy (like users including indexes); insert into copy table users;
    drop table users cascade; alter table copy rename to users; $replace;
    alter table orders add foreign key (buyer) references users"
only_first_is_orphan 'another table has taken the place of the parents'

shop && q 'create table signal ()'
begin_client 'update users set visits = 1' 'exists (table signal)' null
mistake 'delete from orders' && q 'insert into signal default values' && wait "$client"
q "$replace; update users set visits = 2"
only_first_is_orphan "a transaction was open at the mistake's commit"

shop && q 'truncate signal'
begin_client 'update users set visits = 1' 'exists (table signal)' null
PGOPTIONS=--synchronous_commit=off \
    q 'do $$ begin for i in 1..100100 loop perform txid_current(); commit; end loop; end $$'
mistake 'delete from orders' && q 'insert into signal default values' && wait "$client"
q "$replace"
only_first_is_orphan '... and had been for 100,000 transactions'

shop && mistake 'delete from orders'
q 'alter table orders drop constraint orders_buyer_fkey; alter table users set unlogged'
q "$replace"
fails 1 'ignore unlogged:public.users' 'a possible parent is unlogged' \
    pagefs undo -n "$xid"
q 'alter table users set logged; alter table orders add foreign key (buyer) references users'
fails 1 'public.users was unlogged' 'a parent was unlogged for a while' undo
says 'orders +4 ' '... and the advice works' as_advised

shop && mistake 'delete from users'
q "alter table orders add check (pg_advisory_xact_lock(1) is not null)"
begin_client 'perform pg_advisory_xact_lock(1)' "$undo_waits" "$replace"
tells 1 'parent in public.users was replaced.*only some batches' \
    'a parent is replaced after its batch' undo --batch 4
ok '... and can be skipped' as_chosen skip
is "$(buyers)" '2:u2 3:u3 4:u4' '... for the other rows'

shop && mistake 'delete from orders'
begin_client 'lock orders in share mode' "$undo_waits" \
    "alter table users alter visits type int8; $replace"
prints 1 'was just written.*undo again' 'the table is rewritten while the command runs' undo
only_first_is_orphan '... so it is run again'

shop && mistake 'delete from orders' && pagefs undo "$xid" >"$T/sql" 2>/dev/null
q "$replace"
tells 3 'was just written.*conflicts: 1;' 'a parent is replaced after the SQL was printed' \
    q '' -f "$T/sql"
pagefs undo "$xid" --on-conflict skip >"$T/sql" 2>/dev/null && quietly q '' -f "$T/sql"
is "$(buyers)" '2:u2 3:u3 4:u4' '... and new SQL knows that'

shop && mistake 'delete from users' && quietly undo --table users && q 'update users set visits = 1'
says 'orders +4 ' 'parents that an earlier undo has restored are the old ones' undo --table orders

shop && mistake 'delete from orders' && first=$xid && q "$replace"
mistake "update users set plan = 'wrong'"
fails 1 one-by-one "repairing a newer row doesn't make it the old one" undo "$first"

# ---- foreign keys that are missing ---------------------------------------------------------------

shop && mistake 'alter table orders drop buyer' && q "$replace"
only_first_is_orphan 'a foreign key comes back with its column'

shop && mistake 'alter table orders drop constraint orders_buyer_fkey' && q "$replace"
fails 1 'row .1. of public.users.*Delete or correct' '... or for rows that have stayed' undo
q 'delete from orders where id = 1' && ok '... and the advice works' undo

shop && q 'alter table orders drop constraint orders_buyer_fkey'
mistake 'delete from orders' && q "$replace"
fails 1 'orders.buyer has the value' 'a reference was never declared' undo
q "$(grep -o 'ALTER TABLE.*buyer.*' <<<"$err")"
only_first_is_orphan '... and then it is'

shop && q 'alter table orders drop constraint orders_buyer_fkey' && mistake 'delete from orders'
q 'truncate users restart identity' && q "insert into users (name) values ('new')"
fails 1 'unrelated .public.orders.[*]' '... or its table was emptied and filled' undo
says 'orders +4 ' '... and the user says that it is no reference' as_chosen unrelated

# ---- more partitions than one request for their WAL can name -------------------------------------

q "drop table users, orders; create table users (id int primary key, name varchar(9))
    partition by list (id)"
q "select format('create table users_%s partition of users for values in (%1\$s);', i)
    from generate_series(720, 1, -1) i" | q '' -f -
q "insert into users select i, 'u' || i from generate_series(1, 720) i;
    create table orders (id int primary key, buyer int references users);
    insert into orders select id, id from users"
mistake 'delete from orders'
q "delete from users where id > 1; insert into users select generate_series(2, 720)"
says 'except for 719 skipped' 'each of 720 partitions is followed' undo --on-conflict skip
pg_stop "$m/pg" immediate
done_testing
