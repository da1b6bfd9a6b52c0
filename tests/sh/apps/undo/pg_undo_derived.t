#!/bin/bash
# tier: full
# postgres: each version
# undo and derived numbers that are chained, have padded keys, or had drifted before.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

add_up='update invoices i set total = (select sum(amount) from lines where invoice_id = i.id);
    update accounts a set balance = (select sum(total) from invoices where account_id = a.id)'
both "create table accounts (id int primary key, balance int);
    create table invoices (id int primary key, account_id int references accounts, total int);
    create table lines (id int primary key, invoice_id int references invoices, amount int);
    insert into accounts select generate_series(0, 7);
    insert into invoices select i, i % 8 from generate_series(0, 15) i;
    insert into lines select i, i % 16, i * i from generate_series(1, 48) i; $add_up"
mistake 'delete from lines where id = 5' && both "insert into lines values (50, 5, 7); $add_up"
ok 'a sum of sums' undo --on-conflict keep
as_if_spared '... is recomputed at both levels' 'table accounts order by 1'

mistake 'delete from lines where id = 6' && first=$xid
q 'update invoices set total = total - 10 where id = 6' && mistake 'delete from lines where id = 7'
fails 1 'ignore sum:public.invoices.total' "a refund between two mistakes isn't recomputed away" \
    undo -n "$first" --on-conflict keep

q 'create table users (id int primary key); insert into users select generate_series(11, 19);
    create table tickets (id int primary key, lastupdatedby int, lasteditedby int);
    insert into tickets select i, 10 + i, 50 + i from generate_series(1, 6) i'
mistake 'update tickets set lastupdatedby = 18, lasteditedby = 58'
q 'update tickets set lastupdatedby = 19, lasteditedby = 59'
run undo -n --json --on-conflict keep
is "$(jq -r '.doubts[].name' <<<"$out")" number:public.tickets.lasteditedby \
    "a lower-cased name means a user only if its values are users' keys"

recount='update boxes b set items_count = (select count(*) from items where box_id = b.id)'
both "create table boxes (id char(6) primary key, items_count int);
    create table items (box_id char(6) references boxes, n int, primary key (box_id, n));
    insert into boxes select generate_series(1, 9);
    insert into items select id, generate_series(1, id::int) from boxes; $recount"
mistake "delete from items where box_id = '3'" && both "$recount"
ok 'keys are padded' undo --on-conflict keep
as_if_spared '... and the count is recomputed' 'table boxes order by 1'

q "$recount; update boxes set items_count = 20 where id = '9'"
mistake 'delete from items where n = 1'
ok 'a count that was wrong before may stay so' undo -n
q "$recount where id = '4'"
fails 1 'ignore count:public.boxes.items_count' '... but the others are still checked' undo -n
q 'alter table boxes alter items_count type text'
fails 1 "3 instead of 4" 'a count has become a text' undo -n
q "update boxes set items_count = 'many' where id = '4'"
fails 1 "can't be checked.*ignore count:" '... and is no number any more' undo -n
pg_stop "$m/pg" immediate
done_testing
