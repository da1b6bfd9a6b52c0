#!/bin/bash
# tier: full
# sanitizers: address
# postgres: each version
# What a migration leaves: overwritten values, missing objects, and a broken application. Postgres
# confirms each of the last: production is migrated at the end, and the application tries again.
. "$(dirname "$0")/schemas_lib.sh"

# migration EXPECTED SQL [MORE_SCHEMA [APPLICATION]]. @ is the schema's name.
migration() {
    new_schema "create table t (id serial primary key, price numeric(8, 2), note text, day date);
        insert into t (price, note, day) select g / 4.0, case when g % 5 > 0 then 'n' || g end,
            '2026-01-01' from generate_series(1, 2000) g; ${3-}"
    append migrations "$2"
    append writes "${4-}"
    expected[n]=$1 titles[n]=${2%%$'\n'*} application[n]=${4-}
}
keyless='alter table t drop constraint t_pkey'
parts="create table p (id int, k int, primary key (id, k)) partition by list (k);
    create table p1 partition of p for values in (1); create table p2 partition of p default;
    insert into p select generate_series(1, 1500), 1"

# ---- values --------------------------------------------------------------------------------------

migration 'breaks-application t, overwritten t.price 1500' \
    'alter table t alter price type int'
migration safe 'alter table t alter price type numeric(12, 4), alter id type bigint,
    alter day type timestamp, alter note type varchar(30)'
migration 'overwritten t.note 1600' 'update t set note = null'
migration 'overwritten t.note 1' "update t set note = 'x' where id in (7, 10)"
migration safe "update t set note = 'x' where note is null; update t set price = price"
migration safe "begin; update t set note = 'x'; rollback"
migration 'overwritten t.note 2' "update t set note = 'n' || 3 - id where id < 3"
migration 'overwritten t.id 3' 'update t set id = -id where id <= 3'
migration 'data-loss t 10, overwritten t.price 1' \
    'delete from t where id <= 10; update t set price = 0 where id = 50;
     insert into t default values'
migration 'overwritten t.price 4' 'update t set price = 0 where id <= 4' "$keyless"
migration 'data-loss t 9' 'delete from t where id <= 9' "$keyless"
migration 'overwritten t.price 6' "do 'begin update t set price = 0 where id <= 6; commit; end'"
migration 'overwritten p.k 5' 'update p set k = 2 where id <= 5' "$parts"
migration 'breaks-application t, overwritten t.price 1500' \
    'alter table t add whole int; update t set whole = price;
    alter table t rename price to old; alter table t rename whole to price'
swap='alter table t drop price; alter table t rename b to price'
migration safe "alter table t add b numeric; update t set b = price; $swap"
migration 'data-loss t.price 2000, overwritten t.price 1' \
    "alter table t add b numeric; update t set b = price where id > 1; $swap"
swap='grant all on new to web; drop table u; alter table new rename to u'
migration safe "create table new as table u; $swap" 'create table u as table t'
migration 'data-loss u 2000' "create table new as table u offset 1; $swap" \
    'create table u as table t'
migration safe "set pagefs.allow = 'overwritten @.t.note: they''re spam'; update t set note = ''"
migration 'overwritten t.price 2000' "set pagefs.allow = 'overwritten @.t'; update t set price = 0"
migration safe "update alembic_version set v = 2; reset lock_timeout; truncate alembic_version" \
    'create table alembic_version as select 1 v'
migration safe 'alter table u alter r type float8, alter j type jsonb using j::jsonb' \
    "create table u as select 0.1::real r, '[1,2]'::json j"
migration 'data-loss u 2, overwritten u.a' 'delete from u where a is null; update u set a = 0' \
    'create table u as select unnest(array[1, null, null]) a'
migration 'data-loss u' 'delete from u' 'create unlogged table u as table t'
migration safe "select set_config('pagefs.allow', 'data-loss @.t', false); truncate t"

# ---- the schema ----------------------------------------------------------------------------------

migration 'disappeared t.pair, disappeared t.sane' 'alter table t drop x' \
    'alter table t add x int, add constraint sane check (x < id);
     create unique index pair on t (id, x); create index on t (x)'
# shellcheck disable=SC2016 # for Postgres
migration safe 'drop index "Pair"; alter index t_pkey rename to k;
    do $$ begin execute $e$ALTER TABLE t DROP CONSTRAINT Good$e$; end $$' \
    'alter table t add constraint good check (id > 0); create index "Pair" on t (id, note)'
migration 'disappeared t.t_u_fkey, disappeared w' 'set lock_timeout = 900; drop table u cascade' \
    'create table u (id int primary key); alter table t add u int references u;
     create view w as table u'
migration 'disappeared t.g' 'alter table t disable trigger g' \
    'create trigger g before update on t for each row
     execute function suppress_redundant_updates_trigger()'
migration 'disappeared u.id, disappeared u.row_level_security, disappeared u.u_pkey' \
    'create table new (id int); grant all on new to web;
     alter table u rename to old; alter table new rename to u' \
    'create table u (id int primary key); alter table u enable row level security'
migration safe 'create table new (like t including all); insert into new table t;
    grant all on new to web; alter table t rename to old; alter table new rename to t'
large="create table u as select 'a'::varchar(5) a from generate_series(1, 10000)"
migration 'disappeared u' 'alter table u alter a type text' "$large; create index on u (a)"
migration safe 'alter table u alter a type text' "$large"
migration safe 'alter table u alter a type text; analyze u' "$large; create index on u (a)"
migration 'missing-index u.i' 'drop index i' "$large; create index i on u (a)"
migration safe 'create index concurrently on u (a desc); drop index i' \
    "$large; create index i on u (a)"
migration 'missing-index u.i' "create index concurrently on u (a) where a = 'b'; drop index i" \
    "$large; create index i on u (a)"
migration 'missing-index p.i' 'create index i on only p (k)' "$parts"
migration safe 'alter table p add b int' "$parts; create index stale on only p (k)"
migration 'breaks-application v, disappeared v.web' 'drop view v; create view v as table t' \
    'create view v as table t' 'table v'
migration 'disappeared v.security_invoker' 'create or replace view v as table t' \
    'create view v with (security_invoker) as table t'
migration 'disappeared t.logged' 'alter table t set unlogged'
migration 'disappeared t.i' 'drop index i; create index i on t (note)' \
    'create unique index i on t (note)'
migration 'disappeared t.up' 'alter table t drop constraint up, add foreign key (u) references t' \
    'alter table t add u int constraint up references t on delete cascade'
migration 'disappeared t.twice' 'alter table u drop constraint twice; alter table t drop x' \
    'alter table t add x int, add constraint twice check (x < id);
     create table u (like t including constraints)'

# ---- the application -----------------------------------------------------------------------------

breaks='breaks-application t'
insert="insert into t (price, note) values (1, 'new')"
trigger() { # STATEMENT
    echo "create function f() returns trigger language plpgsql as 'begin $1; return new; end';
        create trigger g after insert on t for each row execute function f()"
}
migration "$breaks" 'alter table t rename note to remark' '' 'select note from t'
migration "$breaks" 'alter table t rename to u' '' "$insert"
migration safe 'alter table t rename to u; create view t as table u; grant all on t to web' '' \
    "$insert"
migration "$breaks" \
    'alter table t add x int not null default 0; alter table t alter x drop default' \
    '' "$insert"
migration "$breaks" 'alter table t alter x drop default' \
    'alter table t add x int not null default 0' \
    "$insert"
required="update t set note = '' where note is null; alter table t alter note set not null"
migration "$breaks" "$required" '' "insert into t (price) values (1); $insert"
migration "$breaks" "$required" '' "begin; savepoint s; insert into t (price) values (1); commit"
migration safe "$required" '' "$insert; update t set price = 7 where id = 5"
migration safe "alter table t alter note set default ''; $required" '' \
    'insert into t default values'
migration "$breaks" 'alter table t add check (price > 0) not valid' '' \
    "$insert; update t set price = 0 where id = 5"
migration safe 'alter table t add unique (id, note), add u int references t' '' "$insert"
migration "$breaks" "create table log (id int); $(trigger 'insert into @.log values (1)')" '' \
    "$insert"
migration "$breaks" 'drop table log' "create table log (id int); $(trigger 'perform from @.log');
    alter table t add unique (note)" 'insert into t (note) values (random())'
migration "$breaks" 'drop table log' "create table log (id int); $(trigger 'perform from @.log' |
    sed 's/insert on t for each row/update on t for each row when (old.price <> new.price)/')" \
    'update t set price = price + 1 where id = 1'
migration "$breaks" 'alter table t enable row level security' '' "$insert"
migration safe 'alter table t add x int' 'alter table t add check (price < 0) not valid'
migration "$breaks" 'alter sequence t_id_seq restart' '' "$insert"
migration "$breaks" "alter type e rename value 'b' to 'c'" \
    "create type e as enum ('a', 'b'); alter table t add e e" "select from t where e = 'b'"
migration "$breaks" 'create publication @ for table t' "$keyless" \
    'update t set price = 1 where id = 1'
migration 'breaks-application t.x' 'alter table t add x int' 'create publication @ for table t'
drop="set pagefs.allow = 'data-loss @.t.note'; alter table t drop note"
migration "$breaks" "$drop" '' "$insert"
migration safe "$drop" '' 'insert into t (price) values (1); update t set price = 7 where id = 1'
migration 'breaks-application p' 'alter table p detach partition p2' "$parts" \
    'insert into p values (random() * 1e9, 2)'
migration "$breaks" 'insert into t select max(id) + 1 from t' '' "$insert; $insert"
migration 'breaks-application u' 'create table u (id serial unique); insert into u values (1)'
migration safe 'alter table t add x int' 'insert into t values (9999)'
migration "$breaks" 'alter table t add x int not null' 'truncate t' "$insert; delete from t"
migration "$breaks" 'alter table t add x int unique; alter table t alter x set default 0' '' \
    "$insert; $insert"
migration "$breaks" 'alter table t add check (price <> 1) not valid' \
    "alter table t $(seq -f 'add c%.0f int,' 120) enable row level security,
     force row level security;
     create policy p on t using (true)" "$insert"
migration "$breaks" 'alter table t alter day type text' '' 'select from t where day = current_date'

# ---- what writes store ---------------------------------------------------------------------------

# stores STATEMENT CONDITION: a statement that fails unless the stored row meets the condition.
stores() { echo "with r as ($1 returning *) select 1 / count(*) from r where $2"; }
before() { # STATEMENT
    echo "create function f() returns trigger language plpgsql as 'begin $1; end';
        create trigger g before insert on u for each row execute function f()"
}
table="create table u (id serial primary key, code text unique, price numeric(8, 2),
    state text default 'new', luck bool default random() < 0.5, at timestamptz default now())"
sale="insert into u (code, price) values ('C' || random(), 1.25)"
migration 'breaks-application u.price' \
    "set pagefs.allow = 'overwritten @.u.price'; alter table u alter price type numeric(8, 1)" \
    "$table" "$(stores "$sale" 'price = 1.25')"
migration safe 'alter table u alter price type numeric(12, 4), alter id type bigint' "$table" \
    "$(stores "$sale" 'price = 1.25')"
migration 'breaks-application u.at, breaks-application u.state' \
    'alter table u alter state drop default, alter at drop default' "$table" \
    "$(stores "$sale" 'state is not null')"
migration safe "alter table u alter state set default 'open'" "$table" "$sale"
migration 'breaks-application u.code' "$(before 'new.code = lower(new.code); return new')" \
    "$table" "$(stores "$sale" "code like 'C%'")"
migration 'breaks-application u.rows' "$(before 'return null')" "$table" "$(stores "$sale" true)"
migration 'breaks-application u.a, breaks-application u.b' \
    "create table u (a timestamptz default 'now()', b timestamp default 'now',
    c timestamptz default now(), d timestamp default '2026-01-01', e timestamp default 'infinity')"

# ---- what statements resolve ---------------------------------------------------------------------

upsert="insert into u values (1, 'A') on conflict (a, lower(b)) where a > 0 do nothing"
keyed='create table u (a int, b text); create unique index k on u (a, lower(b)) where a > 0'
migration 'breaks-application u.k' 'drop index k; create unique index wider on u (a, b)' "$keyed" \
    "$upsert"
migration 'breaks-application u.k' 'set lock_timeout = 900; drop index concurrently k' "$keyed" \
    "$upsert"
migration safe 'drop index k; create unique index other on u (lower(b), a)' "$keyed" "$upsert"
deferred='alter table u drop constraint k, add constraint k unique (a) initially deferred'
migration 'breaks-application u.k' "$deferred" 'create table u (a int constraint k unique)' \
    'insert into u values (1) on conflict (a) do nothing'
function_of() { echo "create function f($1) returns int language sql as '${2-select 1}'"; }
migration 'breaks-application f' "$(function_of 'a int, b int = 0')" "$(function_of 'a int')" \
    'select f(1)'
migration 'breaks-application f' "drop function f; $(function_of 'a int, b int')" \
    "$(function_of 'a int, b int = 0')" 'select f(1)'
migration safe "drop function f; $(function_of 'a bigint, b int = 0')" "$(function_of 'a int')" \
    'select f(1)'
migration 'breaks-application f' "drop function f; $(function_of 'b int')" \
    "$(function_of 'a int')" 'select f(a => 1)'
migration 'breaks-application f' "drop function f; $(function_of 'out b int')" \
    "$(function_of 'out a int')" 'select a from f()'
migration safe 'drop function f' "$(function_of 'a int')"
migration 'breaks-application f' 'alter table u drop a' \
    "create table u (a int, b int); $(function_of '' 'select a from @.u')" 'select f()'
migration safe 'alter table u add constraint up foreign key (a) references t not valid' \
    'create table u as select 1 a from generate_series(1, 10000)'

# ---- all at once ---------------------------------------------------------------------------------

create_schemas
quietly as web -f "$T/writes" || bail "the application doesn't work"
summary='select(.rule) | "\(.rule) \(.object)\(if .amount > 0 then " \(.amount)" else "" end)"'
prints 1 '"verdict": "exceeded"' 'a rehearsal finds errors' rehearse migrations
is "$(report '[.findings[] | select(.severity == "error").rule] | unique')" \
    '["data-loss","overwritten"]' '... but without --strict only for destroyed data'
hazards=$(by_schema 'error|warning' "$summary")
prints 1 '"verdict": "exceeded"' 'so does a strict one' rehearse migrations --strict
is "$(by_schema error "$summary")" "$hazards" '... in which the warnings become errors'
mapfile -t -O 1 found < <(by_schema error "$summary")
is "$(report '[.findings[].acknowledged | select(length > 0)]')" "[\"they're spam\"]" \
    "the report has an acknowledgement's reason"
like "$(report '.findings[] | select(.kind == "acknowledgement").text')" \
    '^pagefs.allow names "overwritten s[0-9]+.t", but there is no such finding.$' \
        '... or its mistake'
like "$(report '[.findings[] | select(.kind == "index").text]')" \
    'u is dropped, and no other begins with a.*p is invalid' 'it says why an index is missing'
like "$(report '[.findings[] | select(.rule == null and .severity == "warning").text]')" \
    'stores another value in column state.*No index supports the new foreign key up' \
    'a new default, and a foreign key without an index, are warnings'
unlike "$(report '[.findings[].text]')" 'another value in column (id|luck)' \
    '... but values that differ anyway are not'
unlike "$(report .caveats)" "Not all|n't (all checked|tried)|stood in" 'nothing was left out'

quietly as owner -f "$T/migrations" || bail "production can't be migrated"
for ((i = 1; i <= n; i++)); do
    if test -n "${application[i]}"; then
        as web -c "set search_path = s$i" -c "${application[i]}" &>/dev/null
        [[ $?${expected[i]} =~ ^(0safe|1breaks) ]] || found[i]+=' (Postgres disagrees)'
    fi
    is "${found[i]:-safe}" "${expected[i]}" "s$i: ${titles[i]}"
done
done_testing
