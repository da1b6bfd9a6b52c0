#!/bin/bash
# tier: full
# Later work that has built on a mistake in other rows: it has replaced the mistake's row under a
# new key, or has read it and written another table.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

both "create table shops (id int primary key); insert into shops select generate_series(1, 8);
    create table settings (id serial primary key, shop int references shops, name text, value text);
    insert into settings (shop, name, value)
        select id, unnest('{theme,motto}'::text[]), 'old' from shops;
    create table sales (shop int primary key references shops); insert into sales values (1), (2);
    create table goods (id serial primary key, shop int references shops, reduced int, sold date);
    insert into goods (shop, reduced)
        select id, case when id <= 2 then 5 end from shops, generate_series(1, 3)"

set_theme() {
    echo "delete from settings where (shop, name) = (1, 'theme');
        insert into settings (shop, name, value) values (1, 'theme', '$1')"
}
mistake "delete from settings where shop = 1; $(set_theme wrong)"
both "$(set_theme new)"
run undo -n --json
is "$(jq -r '.conflicts[].label' <<<"$out")" 'id=17, name=theme' 'a conflict names its row'
fails 1 'may have replaced them' "batches can't compare the versions" \
    undo -n --on-conflict keep --batch 1 --unrelated settings.name
ok 'a replaced row is replaced again' undo --on-conflict keep --side-table aside
as_if_spared '... and stays away' 'select shop, name, value from settings order by 1, 2, 3'
is "$(q "select data->>'name', data->>'value' from aside")" 'theme|old' '... in the side table'

doubt='ignore sibling:public.goods.reduced'
mistake 'delete from sales where shop = 1'
q 'update goods set sold = now(), reduced = 4 where id = (select min(id) from goods where shop = 1)'
ok 'ordinary work under the same parent' undo -n
q 'insert into goods (shop) values (1)'
fails 1 "$doubt" 'a new row follows from a missing one' undo -n
q 'update goods set reduced = null where shop = 1'
fails 1 "$doubt" '... and so do all old ones' undo
ok '... which the user may overrule' undo -n --ignore sibling:goods.reduced
q 'update goods set reduced = null where shop = 2'
ok '... and the same work elsewhere refutes' undo

q 'insert into sales select generate_series(3, 8); update goods set reduced = 5, sold = null'
mistake 'delete from sales where shop = 1'
q 'update goods set sold = now() where shop = 1'
ok 'all parents had such a row, and a column gets its first values' undo -n
q 'update goods set reduced = null where shop = 1'
fails 1 "$doubt" '... or loses all' undo -n

q "insert into sales values (1); update goods set reduced = 5;
    alter table goods add story text, set (fillfactor = 10); create index on goods (shop);
    insert into goods (shop, story) select 8, repeat('x', 900) from generate_series(1, 2200)"
mistake 'delete from sales where shop = 1'
q 'update goods set reduced = null where shop = 1'
fails 1 "$doubt" '... in a table that is read by index' undo -n
pg_stop "$m/pg" immediate
done_testing
