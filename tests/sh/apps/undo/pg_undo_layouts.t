#!/bin/bash
# tier: full
# undo with long defaults, tables of several owners, and partitions.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

# A row's first update stores both defaults: one compressed, and one in the TOAST table.
noise=$(q 'select string_agg(md5(i::text), null) from generate_series(1, 120) i')
both "create table docs (id int primary key, n int); insert into docs values (1, 0), (2, 0), (3, 0);
    alter table docs add terms text default repeat('long', 9000), add seal text default '$noise'"
mistake "update docs set n = 1 where id = 1;
    update docs set terms = repeat('LONG', 9000), seal = upper(seal) where id = 3" && first=$xid
both "update docs set terms = 'short', seal = 'short' where id = 1"
mistake 'update docs set n = 2 where id = 2'
ok 'storing a long default is no change' undo "$first"
as_if_spared '... unlike another value of its length' 'select md5(d::text) from docs d order by id'

shop && q 'create role accounts; create role sales; create role admin login in role accounts, sales;
    alter table users owner to accounts; alter table orders owner to sales'
mistake "delete from users; select from setval('users_id_seq', 1);
    insert into users (id, name) values (1, 'needed'), (3, 'unused')"
q "insert into users (name) values ('newcomer'); insert into orders values (11, 1), (12, 2)"
fails 1 'orders, which has another owner.*(GRANT SET|SUPERUSER)' 'renumber names a missing right' \
    undo --on-conflict renumber --on "host=$PGHOST port=$port user=admin dbname=postgres"
ok 'renumber updates the children of another owner' undo --on-conflict renumber
outputs '... which keep their parents' '1:u1 2:u2 3:u3 4:u4 11:needed 12:newcomer' buyers

q 'create table posts (id int primary key); insert into posts select generate_series(1, 9);
    create table likes (month int, post_id int) partition by list (month);
    create table likes_1 partition of likes for values in (1);
    insert into likes select 1, generate_series(1, 8)'
mistake 'insert into posts values (10); delete from posts where id = 9'
q 'create table likes_2 partition of likes for values in (2)'
q 'insert into likes values (2, 1), (2, 10)'
json '.conflicts[].reason' \
    'a later row depends on it (public.likes_2.post_id, without a foreign key)' \
    "a row in a new partition doesn't become an orphan" undo -j
q 'delete from likes where post_id = 10'
ok "... and the partition's other rows are no obstacle" undo
mistake 'delete from likes where post_id = 5' && q 'insert into likes values (2, 5)'
fails 1 'a later row has the same post_id' '--unique covers all partitions' \
    undo --unique likes.post_id
ok '... unless it names only one' undo --unique likes_1.post_id
mistake 'insert into posts values (11)' && q 'create table pins as select 11 as post_id'
fails 1 pins 'any other new table needs --reference' undo --reference pins.post_id=posts
pg_stop "$m/pg" immediate
done_testing
