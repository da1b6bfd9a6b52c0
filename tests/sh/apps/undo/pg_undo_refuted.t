#!/bin/bash
# tier: full
# What later work does shows that a rule is no rule, so undo doesn't insist on it.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

both 'create table orders (id int primary key, amount_paid int, last_number int);
    create table lines (order_id int references orders, number int, amount int,
        primary key (order_id, number));
    insert into orders select i, 10 * i * (i + 1) / 2, i from generate_series(1, 9) i;
    insert into lines select id, n, 10 * n from orders, generate_series(1, id) n'

mistake 'delete from lines where order_id in (3, 4)'
both 'update orders set amount_paid = amount_paid - 5 where id = 3'
both 'update orders set last_number = 5 where id = 4; insert into lines values (4, 5, 0)'
both 'delete from lines where amount = 0'
ok 'a refund, and a number that was handed out' undo
as_if_spared '... both stay' 'select * from orders join lines on id = order_id order by id, number'

q 'update orders set amount_paid = 60 where id = 3'
mistake 'delete from lines where (order_id, number) = (3, 3)'
q 'update orders set amount_paid = 30 - 5 where id = 3'
fails 1 'ignore sum:public.orders.amount_paid' 'a refund from the wrong sum' undo

q "create table people (id serial primary key, alias text);
    insert into people (alias) select 'p' || generate_series(1, 30)"
mistake 'delete from people where id = 1' && q "insert into people (alias) values ('p1'), ('p2')"
fails 1 'ignore unique:public.people.alias' 'later work repeats values that all differed' undo
q 'delete from people where id > 30'
mistake "update people set alias = 'x'" && q "insert into people (alias) values ('p3')"
fails 1 'rows with conflicts: 1' "... but the mistake's duplicates prove nothing" undo
pg_stop "$m/pg" immediate
done_testing
