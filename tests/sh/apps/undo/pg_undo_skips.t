#!/bin/bash
# tier: full
# `skip` leaves rows out, so undo only offers it. It is right where later work would have deleted
# or added those rows anyway.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

both "create table posts (id int primary key); create table tags (id int primary key, name text);
    create table uses (id serial primary key, post int references posts, tag int references tags,
        weight int default 1, creator text, unique (post, tag));
    insert into posts select generate_series(1, 4);
    insert into tags select i, 't' || i from generate_series(1, 4) i;
    insert into uses (post, tag) select p.id, t.id from posts p, tags t where p.id < 4"
rows='select post, name, weight from uses full join tags t on t.id = tag order by 1, 2'
asks() { fails 1 'No command is safe' "$1" undo; }
skips() {
    asks "$1"
    run as_chosen skip
    as_if_spared '... and skip gives the rows of the twin' "$rows"
}
use() { echo "insert into tags values ($2, 't$2') on conflict do nothing;
    insert into uses (post, tag, creator) values ($1, $2, 'me') on conflict do nothing"; }

mistake 'delete from uses where post = 1'
both 'delete from uses where tag = 1; delete from tags where id = 1'
skips 'its parent was deleted, with all other children'
mistake 'delete from uses where post = 1' && both "$(use 1 2)"
skips 'the link was made again'
mistake "$(use 1 5); $(use 1 6)" && both "$(use 2 5)"
skips 'another post uses the added tag'

q "create table goods (id int primary key, title text unique);
    insert into goods select i, 'g' || i from generate_series(1, 9) i;
    create table admin_log (what text not null); insert into admin_log select title from goods;
    create table receipts (what text not null);
    insert into receipts select title from goods where id > 2;
    create table audits (good_id int not null); insert into audits select id from goods"
mistake 'delete from admin_log' && q 'delete from goods where id = 1'
ok 'a log outlives the titles that it repeats' undo
mistake 'delete from audits' && q 'delete from goods where id = 2'
asks '... and perhaps its parents'
mistake 'delete from receipts' && q 'delete from goods where id = 3'
asks '... and so may any copy of a text'
pg_stop "$m/pg" immediate
done_testing
