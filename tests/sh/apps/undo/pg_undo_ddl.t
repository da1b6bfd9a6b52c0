#!/bin/bash
# tier: full
# pagefs undo of migrations, and pagefs pg recover.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"

# Columns that come back are the last ones, and Postgres prints some checks in two ways.
dump() {
    "$PGBIN/pg_dump" -s -p "$port" "$1" | grep -vE '^\\(un)?restrict ' |
        sed -E 's/,$|[()]|::text(\[\])?//g' | sort
}
rows() { echo "select to_jsonb(t) from $1 t order by 1"; }

q 'create role owner'
jobs='create table if not exists jobs (id int primary key, what text)'
both "create schema app; create type app.role as enum ('guest', 'admin');
    create table app.people (id serial primary key, r app.role,
        s varchar(9) check (s in ('a', 'b')), check (id between 0 and 99 and id <> 50));
    create table items (id int primary key, price numeric(8, 2), stock int,
        unit text not null default 'piece' check (unit <> ''), buyer int references app.people);
    alter table items owner to owner; create index on items (unit);
    create materialized view app.names as select id from app.people;
    create view units as select unit from items; grant select on units to owner;
    insert into app.people (r) values ('guest'), ('admin'); refresh materialized view app.names;
    insert into items values (1, 1.25, 0, 'kg', 1), (2, 7.75, 0, 'm', 2), (3, 1, 0, 'l', 2);
    $jobs; insert into jobs values (1, 'old')"
mistake 'drop schema app cascade; drop table jobs' && first=$xid
mistake 'alter table items drop unit cascade, alter price type int, add extra int default 1;
    alter table items rename buyer to client; delete from items where id = 3; create table new ()'
both "update items set stock = 4 where id = 1; insert into items (id, price) values (4, 3);
    $jobs; insert into jobs values (2, 'new')"
ok 'a migration of two transactions is taken back' undo "$first"
dump spared >"$T/spared" && grep -q items "$T/spared" || bail 'no dump'
ok '... with all that CASCADE took along' diff <(dump postgres) "$T/spared"
for table in items app.people app.names jobs; do
    as_if_spared "... and the rows of $table" "$(rows $table)"
done
is "$(q "select nextval('app.people_id_seq') > 2")" t '... and its sequence'

# ---- pg recover ----------------------------------------------------------------------------------

recover() { pagefs pg recover "main@before-xid:$first" "$@"; }
fails 1 'both postgres and spared' 'a name in two databases needs --database' recover -t items
fails 1 'exists already' 'nothing is replaced' recover -d postgres -t items
tells 0 'foreign key items_buyer_fkey' 'a schema is recovered' \
    recover -d postgres --schema public --as 'Old one'
is "$(q 'select count(*) from "Old one".units')" 3 '... and its views read its own tables'

q checkpoint && q 'drop database spared'
xid=$(pagefs pg log -H -k drop -d spared | tail -n1 | cut -f2)
fails 1 'recover .* --database spared' 'DROP DATABASE is refused' undo
ok '... with a command that works' eval "${err##*$'\n'}"
is "$(q 'select count(*) from items' -d "before_$xid")" 4 '... and brings the database back'
is "$(pagefs branch list -H | cut -f1)" main 'no branch is left'
pg_stop "$m/pg" immediate
done_testing
