#!/bin/bash
# tier: full
# postgres: each version
# pagefs pg diff: what it shows; that it finds rows on pages that are the same on both sides; and,
# after random transactions, that its SQL turns A into B. SEED=n repeats a run.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq
cd "$T" || exit

choose_seed
v=$T/v m=$T/m port=$(free_port)
mkvol "$v" && mount_vol "$v" "$m" -o branch=main || bail 'no volume'
export PAGEFS_VOLUME=$v
pg_init "$m" -N && pg_start "$m" "$port" max_prepared_transactions=2 autovacuum=off \
    full_page_writes=on wal_compression=on wal_level=logical || bail 'no server'

q() { sql "$port" "$@"; }
# shellcheck disable=SC2120 # quietly passes them
script() { "$PGBIN/psql" -p "$port" -XAtq -v ON_ERROR_STOP=1 "$@"; }

# dump_of POINT [FILE]: a copy's schema in order and its rows sorted, after running FILE there.
dump_of() {
    local dump="'$PGBIN/pg_dump' | grep -v -e '^--' -e '^.\\(un\\)*restrict'"
    pagefs psql --throwaway "$1" -Xq -v ON_ERROR_STOP=1 -o /dev/null -f "${2-/dev/null}" \
        -c "\\! $dump" |
        awk '/^\\\.$/ { close("sort"); rows = 0 } rows { print | "sort"; next }
            { print; fflush() } /^COPY / { rows = 1 }'
}

# turns A B NAME: the SQL of the diff, applied to A, gives B.
turns() {
    pagefs pg diff "$1" "$2" -d postgres --format sql >diff.sql 2>diff.err || diag "$(<diff.err)"
    dump_of "$1" diff.sql >got
    test -s "dump.$2" || dump_of "$2" >"dump.$2"
    test -s got || echo 'no dump' >got
    outputs "$3" '' eval "diff got 'dump.$2' | cut -c-200 | head -n30"
}

script >/dev/null <<'SQL' || bail 'no schema'
create type mood as enum ('sad', 'glad');
create table customers (id int generated always as identity primary key, name text unique,
    mood mood, since timestamptz, score float8,
    twice float8 generated always as (score * 2) stored);
create table orders (id serial primary key, customer int references customers on delete cascade,
    note text, data bytea, doc json);
create table audit (what text, at point);
create function note() returns trigger language plpgsql as
    $$begin insert into public.audit values (tg_op, point(1, 2)); return null; end$$;
create trigger plain after insert or delete on orders for each row execute function note();
create trigger always after update on orders for each row execute function note();
alter table orders enable always trigger always;
create table parts (k int, t text, v numeric, primary key (k, t)) partition by range (k);
create table low partition of parts for values from (0) to (50);
create table high partition of parts for values from (50) to (1000);
create table parent (n int);
create table child (extra interval) inherits (parent);
create table "odd ""name'; \ x" ("a,b" text primary key, "t" int[], k char(3));
alter table "odd ""name'; \ x" enable row level security, force row level security;
create table big (id int primary key, pad text);
create table r (a int primary key, b text); -- names that the queries use, too
create table shape (id int primary key, small int, old text, gone text);
create table doomed (id int primary key);
create table before (id int primary key);
create unlogged table scratch (n int);
create unlogged table lasting as select 1 as n;
create view smalls as select id, small from shape;
insert into customers (name, score) select 'c' || i, i from generate_series(1, 40) i;
insert into orders (customer, note) select i % 40 + 1, 'o' || i from generate_series(1, 200) i;
insert into parts select i, 'p', i from generate_series(0, 99) i;
insert into big select i, repeat('x', 100) from generate_series(1, 5000) i;
insert into r select * from big where id <= 1000;
insert into shape select i, i, 'old', 'gone' from generate_series(1, 300) i;
insert into doomed values (1), (2);
insert into before values (1);
create materialized view total as select count(*) from orders;
select lo_from_bytea(5001, 'one'), lo_from_bytea(5002, 'two');
grant select on orders to pg_monitor;
comment on table orders is 'old';
alter database postgres set DateStyle = 'SQL, DMY';
alter database postgres set extra_float_digits = -3;
alter database postgres set bytea_output = escape;
SQL

# ---- rows on pages that were written before the commit, and are never written again --------------

xid=$(q "begin; update big set pad = 'new' where id = 7; savepoint s;
    delete from big where id = 2500; release s;
    savepoint t; delete from big where id = 4000; rollback to t;
    select txid_current(); prepare transaction 'p'")
q checkpoint && q checkpoint && q "commit prepared 'p'" || bail 'no commit'
run pagefs pg diff "main@before-xid:$xid" "main@xid:$xid" --table big --json
is "$(jq -c '.changes[] | [.change // .type, .key.id, .new.pad]' <<<"$out")$err" \
    '["updated","7","new"]
["deleted","2500",null]
["table",null,null]' 'a transaction that was open at the first point'

# A page that can't be read shows that it isn't.
quietly pagefs branch create damaged --from "main@xid:$xid"
file=$m/.pagefs/branches/damaged/$(q "select pg_relation_filepath('big')")
yes | dd of="$file" bs=8192 seek=20 count=1 conv=notrunc iflag=fullblock status=none
quietly pagefs branch create later --from damaged
quietly pagefs pg start later --json
there=$(pagefs pg list --json | jq -r '.servers[] | select(.branch == "later") |
    "host=\(.sockets) port=\(.port)"')
quietly "$PGBIN/psql" -X "$there" -c "update big set pad = E'a,\"b\\n' where id = 1"
quietly pagefs pg stop later
says '^change,database,table,id,pad
old,postgres,public.big,1,x{100}
new,postgres,public.big,1,"a,""b
"$' 'only changed pages are read; CSV' pagefs pg diff damaged later -t public.big -f csv

# ---- random transactions -------------------------------------------------------------------------

statements=(
    "insert into customers (name, mood, since, score) values (md5(random()::text), 'glad',
        '2020-03-04 05:06+07'::timestamptz + random() * interval '99 days', random())"
    "delete from customers where id = N"
    "update customers set score = random() where id % 9 = N % 9"
    "create temp table s on commit drop as select id, name from customers order by random() limit 2;
        update customers set name = null where id in (select id from s);
        update customers c set name = s.name from s where s.id <> c.id and c.name is null;
        drop table s"
    "insert into orders (customer, data, doc)
        select max(id), '\\x005c27', '{\"a\": N}' from customers"
    "update orders set note = (select string_agg(md5(random()::text), E'\\n''\\\\')
        from generate_series(1, 300)) where id = N"
    "update orders set id = -id, note = null where id = N"
    "delete from audit where ctid in (select ctid from audit limit 2)"
    "update parts set k = (k + 50) % 100, t = t || N, v = v * 1.0 where k = N"
    "insert into child values (N % 3, '-1 day 2 hours'); insert into parent values (N % 3), (null)"
    "delete from parent where n = N % 3"
    "insert into \"odd \"\"name'; \\ x\" values (random() || E'\\\\''', '{1,NULL}', 'a')"
    "select lo_put(5001, N * 100, 'more')"
    "select lo_from_bytea(0, 'N')"
)
random_work() {
    local i k one n
    for ((i = 0; i < $1; i++)); do
        echo 'begin;'
        for ((k = RANDOM % 3; k >= 0; k--)); do
            one=${statements[RANDOM % ${#statements[@]}]} n=$((RANDOM % 60))
            sed -E "s/\\bN\\b/$n/g" <<<"$one;"
        done
        ((RANDOM % 5)) && echo 'commit;' || echo 'rollback;'
        ((RANDOM % 20)) || echo 'checkpoint;'
        ((RANDOM % 30)) || echo 'vacuum orders, audit;'
    done
}
{ echo "select setseed(0.$seed);" && random_work 20; } >one.sql
random_work 60 >two.sql
quietly script -f one.sql -c 'refresh materialized view total'
quietly pagefs snapshot create a
quietly script -f two.sql
quietly script <<'SQL'
delete from r where a > 100;
vacuum r;
vacuum full parts;
select lo_unlink(5002);
refresh materialized view total;
SQL
quietly pagefs snapshot create b
turns a b 'the SQL turns A into B'
turns b a '... and back'

# ---- the schema ----------------------------------------------------------------------------------

quietly script <<'SQL'
alter type mood add value 'calm' before 'glad';
update customers set mood = 'calm' where id = (select min(id) from customers);
drop view smalls;
alter table shape alter small type bigint, drop gone, add fresh text not null default 'd',
    add check (small > 0);
alter table shape rename old to renamed;
alter table shape alter id set (n_distinct = -1), set (toast.autovacuum_enabled = off);
alter table big add flag bool default true, add id2 int generated by default as identity;
create view smalls as select id, small from shape;
drop table doomed;
alter table before rename to after;
create schema more;
create table more.items (id serial primary key, shape int references shape);
insert into more.items (shape) values (1), (2);
create index on orders (customer);
alter sequence orders_id_seq increment 2;
create or replace function note() returns trigger language plpgsql as $$begin return null; end$$;
revoke select on orders from pg_monitor;
comment on table orders is null;
alter table r owner to pg_monitor;
truncate audit;
alter table lasting set logged;
SQL
quietly pagefs snapshot create c
turns b c 'changes of the schema'
run pagefs pg diff b c
for line in 'removed +table +public.doomed' 'added +index +public.orders_customer_idx' \
    'changed +table +public.shape' 'more.items +2 +0 +0' 'public.doomed +0 +0 +2' \
    'public.after .* was public.before' 'public.shape +0 +300 +0 +its columns differ' \
    "public.scratch .*unlogged: can't be compared"; do
    like "$out" "$line" "the summary: $line"
done
fails 1 "SQL can't express.*TYPE public.mood" 'a refusal names the object' \
    pagefs pg diff c b -f sql
ok '... and prints no SQL' test -z "$out"
fails 1 'there is no table nope' 'an unknown table' pagefs pg diff b c -t nope
fails 2 'must be table, csv' 'an unknown format' pagefs pg diff b c -f xml

q "create role web password 'one'; create role gone; create role member; create role same"
quietly pagefs snapshot create d
q "alter role web password 'two'; drop role gone; create role fresh login; grant web to member;
    alter database postgres set work_mem = '7MB'"
quietly pagefs snapshot create e
members='changed role member, changed role web'
json '[.changes[] | select(.database == "") | "\(.change) \(.kind) \(.name)"] | join(", ")' \
    "changed database postgres, added role fresh, removed role gone, $members" \
    "roles and a database's settings are compared" pagefs pg diff d e --json
unlike "$out" 'SCRAM|md5' '... without showing a password'
tells 4 'DATABASE postgres differs' '... and SQL that leaves them out is incomplete' \
    pagefs pg diff d e -d postgres -f sql
is "$(pagefs branch list -H | grep -c '^psql-')" 0 'no branch is left'
done_testing
