#!/bin/bash
# tier: full
# What undo can't check stops it by name, but only if it concerns the rows that are taken back.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

# doubts NAMES DESCRIPTION OPTION...
doubts() {
    run undo --dry-run --json "${@:3}"
    is "$(jq -r '[.doubts[].name | sub("public."; "")] | join(" ")' <<<"$out")" "$1" "$2"
}

shop && q "create unlogged table cache (id int primary key);
    create unlogged table carts (id int primary key); alter table orders add cart_id int;
    create unlogged table logins (who int references users on delete cascade);
    create unlogged table tally (n int);
    create function count_it() returns trigger language plpgsql as
        'begin update tally set n = n + 1; return null; end';
    create trigger counts after delete on orders execute function count_it()"
mistake "update users set plan = 'wrong'"
ok 'unlogged tables that have nothing to do with the mistake' undo
mistake "update users set plan = 'wrong'; savepoint s; insert into cache values (1)"
fails 1 'ignore unlogged:public.cache' '... one that has its rows' undo --batch 1
mistake 'delete from users'
doubts 'unlogged:carts unlogged:logins unlogged:tally' '... a parent, a cascade and a trigger'
ok '... can be overruled' undo --ignore=unlogged:{carts,logins,tally}
q 'drop table cache, carts, logins, tally'

shop && mistake 'delete from orders'
q 'alter table orders drop constraint orders_buyer_fkey; alter table users set unlogged'
doubts unlogged:users 'a table has become unlogged'
q 'alter table users set logged; alter table orders add foreign key (buyer) references users'
run undo
ok '... and with a foreign key, merge is recommended' as_advised

q "create sequence tens; create table spaced (id int primary key default nextval('tens') * 10);
    insert into spaced values (default)"
mistake "delete from spaced; select from setval('tens', 1, false)"
doubts sequence:tens 'a default computes with a sequence'

shop && q 'create table prefs (user_id int primary key default 0); insert into prefs values (3);
    create table user_bios (id int primary key); insert into user_bios values (3)'
mistake 'delete from prefs; delete from user_bios'
q "delete from users where id = 3; insert into users values (3, 'new')"
fails 1 'user_bios.id may refer' "a table shares its parent's key, which has passed on" undo -n

shop && q "create table large with (fillfactor = 10) as
    select 1 user_id, repeat('x', 900) from generate_series(1, 9000); analyze large"
mistake 'delete from users where id = 3' && q "insert into users values (3, 'new')"
doubts unread:large "a child is too large to be read under the locks" --on-conflict renumber
q 'drop table large'

q 'create table prices (id int primary key, n int); insert into prices values (1, 5)'
mistake 'delete from prices' && q 'alter table prices alter n type int8 using n * 100'
doubts converted:prices 'an empty table shows no conversion'
ok '... which the user may rule out' undo --ignore converted:prices
pg_stop "$m/pg" immediate
done_testing
