-- For follow_sql.t, which runs it in pg/logical. It prints rows of a name, a result, and the
-- expected result. The one database stands for both source and follower.
\o /dev/null
set search_path = '';
set jit = off;
set check_function_bodies = off;
set client_min_messages = error;
set pagefs.excluded_schemas = excluded;
set pagefs.excluded_extensions = '';
set pagefs.unfollowed = '[]';
\i ledger.sql
\i schema_compare.sql
\i table_choice.sql
\i schema_window.sql
\i schema_converge.sql
\i table_merge.sql
\set scope `cat scope.sql`
\set shapes `cat shapes.sql`
\set fingerprint `cat fingerprint.sql`
\set versions `cat table_versions.sql`
\set triggers `cat ddl_trigger.sql`
create temp view shapes as :scope :shapes;
create temp view versions as :scope :versions;
create function pg_temp.fingerprint(text, text default '', out snapshot txid_snapshot,
                                    out flushed numeric, out definitions numeric, out files numeric,
                                    out triggers text, out inserted numeric, out time_us int8,
                                    out file_list jsonb)
language sql as :'fingerprint';

create temp table results (place serial, name text, got text, wanted text);
create function pg_temp.expect(name text, got anyelement, wanted text) returns void
language sql as $$
    insert into pg_temp.results values (default, name, coalesce(got::text, 'null'), wanted)
$$;

-- The table public.t with one row, as the ledger has it after a copy.
create procedure pg_temp.begin_anew() language plpgsql as $$
begin
    drop table if exists public.t, public.u cascade;
    delete from pg_temp.ledger;
    create table public.t (id int primary key, v varchar(5), n int);
    insert into public.t values (1, 'a', 1);
    perform pg_temp.note(oid, jsonb_build_object('shape', shape)) from pg_temp.shapes;
end $$;

-- --- what changes the fingerprint ---

call pg_temp.begin_anew();
do $$
declare
    c record;
    old record;
begin
    for c in select * from (values
        ('insert into public.t values (2)', 'nothing'),
        ('analyze public.t', 'nothing'),
        ('create temp table brief (id serial primary key check (id > 0))', 'nothing'),
        ('truncate public.t', 'files'),
        ('alter table public.t add c int', 'definitions'),
        ('alter table public.t rename c to d; alter table public.t rename d to c', 'definitions'),
        ('alter table public.t rename to u; alter table public.u rename to t', 'definitions'),
        ('alter table public.t replica identity full', 'definitions'),
        ('alter table public.t add check (n > 0)', 'definitions'),
        ('alter table public.t set unlogged', 'definitions files'),
        ('create policy p on public.t using (true)', 'definitions'),
        ('comment on table public.t is ''c''', 'definitions'),
        ('grant select on public.t to public', 'definitions'),
        ('create type public.mood as enum ()', 'definitions'),
        ('alter type public.mood add value ''a''', 'definitions'),
        ('create function public.f() returns trigger language plpgsql as ''''', 'definitions'),
        ('create sequence public.s', 'definitions'),
        ('select nextval(''public.s'')', 'nothing'),
        ('alter sequence public.s increment 2', 'definitions'),
        ('create role reader', 'definitions')) cases (ddl, wanted)
    loop
        old := pg_temp.fingerprint('f');
        execute c.ddl;
        commit;
        perform pg_temp.expect('fingerprint: ' || c.ddl, coalesce(nullif(concat_ws(' ',
            case when definitions <> old.definitions then 'definitions' end,
            case when files <> old.files then 'files' end), ''), 'nothing'), c.wanted)
        from pg_temp.fingerprint('f');
    end loop;
end $$;

call pg_temp.begin_anew();
select pg_temp.expect('the files are listed only if they have changed', later.file_list, 'null'),
       pg_temp.expect('... and the same ones are no gap', pg_temp.note_files(first.file_list),
                      'false')
from pg_temp.fingerprint('f') first, pg_temp.fingerprint('f', first.files::text) later;
truncate public.t;
select pg_temp.expect('... but a new one is', pg_temp.note_files(file_list), 'true')
from pg_temp.fingerprint('f');
select pg_temp.expect('... until it is copied', entry#>>'{shape, file}',
                      pg_relation_filenode(rel)::text) from pg_temp.to_copy;

-- --- which tables a comparison reads ---

create procedure pg_temp.read_versions() language sql as $$
    truncate pg_temp.our_versions, pg_temp.their_versions, pg_temp.their_tables, pg_temp.left_out,
        pg_temp.changed_schemas;
    insert into pg_temp.our_versions table pg_temp.versions;
    insert into pg_temp.their_versions table pg_temp.versions;
    insert into pg_temp.their_tables table pg_temp.shapes;
$$;
create function pg_temp.chosen(contended jsonb default '{}') returns text language plpgsql as $$
begin
    call pg_temp.read_versions();
    call pg_temp.choose_tables(contended, 3, txid_current_snapshot());
    return (select coalesce(string_agg(substr(name, 8), ' ' order by name), 'none')
            from pg_temp.their_tables where name not in (select name from pg_temp.left_out));
end $$;

create table public.u (id int references public.t) partition by list (id);
create table public.u1 partition of public.u default;
do $$
declare
    c record;
begin
    for c in select * from (values
        ('truncate public.t, public.u', 'none'),
        ('create function public.g() returns int language sql as ''select 1''', 'none'),
        ('alter table public.t alter n set default public.g()', 't'),
        ('alter function public.g rename to h', 't'),
        ('create function public.g() returns int language sql as ''select 2''; '
         'alter table public.t alter n set default public.g() - public.h()', 't'),
        ('alter function public.g rename to z; alter function public.h rename to g; '
         'alter function public.z rename to h', 't'),
        ('create index i on public.t (n)', 't'),
        ('alter index public.i set (fillfactor = 50)', 't'),
        ('comment on index public.i is ''c''', 't'),
        ('alter table public.t alter id add generated always as identity', 't'),
        ('alter table public.t alter id set increment 2', 't'),
        ('create trigger g after insert on public.t execute function public.f()', 't'),
        ('alter table public.t disable trigger g', 't'),
        ('create statistics public.st on id, n from public.t', 't'),
        ('create role guest; create policy p on public.t to guest using (true)', 't'),
        ('alter role guest rename to visitor', 't'),
        ('grant select (n) on public.t to reader', 't'),
        ('alter table public.u1 add check (id > 0)', 'u1'),
        ('alter table public.u owner to reader', 'u u1'),
        ('alter table public.t rename id to number', 't u u1')) cases (ddl, wanted)
    loop
        call pg_temp.read_versions();
        call pg_temp.note_compared();
        commit;
        execute c.ddl;
        commit;
        perform pg_temp.expect('compared after: ' || c.ddl, pg_temp.chosen(), c.wanted);
    end loop;
end $$;
select pg_temp.expect('a contended table is left out, with its parent',
                      pg_temp.chosen(jsonb_build_object('public.u1'::regclass::oid, 3)), 't');
select pg_temp.expect('... and they are named', string_agg(name, ' ' order by name),
                      'public.u public.u1') from pg_temp.uncompared;
call pg_temp.read_versions();
insert into pg_temp.their_objects (kind, name, creation) values ('INDEX', 'j', 'on public.t (v)');
select pg_temp.mark_stale(oid, 'why') from pg_temp.their_tables;
select pg_temp.note(oid, jsonb_build_object('shape', shape)) from pg_temp.their_tables;
call pg_temp.note_compared();
select pg_temp.expect('only a table that a difference names holds it up', string_agg(name, ' '),
                      'public.t') from pg_temp.followed where entry ? 'holds_up';
truncate pg_temp.their_objects;
select pg_temp.expect('a table that differs is compared again', pg_temp.chosen(), 't');
drop table public.t cascade;
truncate pg_temp.our_versions;
insert into pg_temp.our_versions table pg_temp.versions;
select pg_temp.expect('... and so is one that CASCADE has affected', count(*), '2')
from pg_temp.uncompared;
drop function public.g, public.h;

-- --- schemas that have exchanged their names ---

create schema a create table x (id int);
create schema b create table x (id int);
create schema c create table x (id int);
do $$
declare
    c record;
begin
    for c in select * from (values
        ('select', 'a', 'none'),
        ('grant usage on schema a to reader', 'a', 'none'),
        ('alter schema a rename to z; alter schema z rename to a', 'z', 'a.x'),
        ('alter schema a rename to z; alter schema z rename to a', 'excluded', 'a.x'),
        ('alter schema a rename to z; alter schema z rename to a', 'c', 'none'),
        ('alter schema a rename to z; alter schema b rename to a; alter schema a rename to b; '
         'alter schema z rename to a', 'a', 'a.x b.x')) cases (ddl, written, wanted)
    loop
        call pg_temp.begin_anew();
        commit;
        perform pg_temp.note(pg_temp.page('state'),
                             jsonb_build_object('snapshot', txid_current_snapshot()));
        commit;
        execute c.ddl;
        commit;
        perform pg_temp.chosen();
        perform pg_temp.expect(format('a change of %s.x after: %s', c.written, c.ddl),
                               coalesce(string_agg(rel::regclass::text, ' ' order by rel), 'none'),
                               c.wanted)
        from pg_temp.namesakes(c.written, 'x') rel;
    end loop;
end $$;
drop schema a, b, c cascade;

-- --- what a window makes of a migration ---

-- Fill their_tables as it would be after a statement, which is rolled back.
create procedure pg_temp.migrate_source(ddl text) language plpgsql as $$
declare
    theirs pg_temp.their_tables[];
begin
    execute ddl;
    theirs := array(select (oid, name, shape)::pg_temp.their_tables from pg_temp.shapes);
    raise sqlstate 'PF001';
exception when sqlstate 'PF001' then
    delete from pg_temp.their_tables;
    insert into pg_temp.their_tables select * from unnest(theirs);
end $$;

create procedure pg_temp.take_stock_anew() language sql as $$
    delete from pg_temp.our_tables;
    insert into pg_temp.our_tables table pg_temp.shapes;
    call pg_temp.take_stock(false);
$$;

do $$
declare
    c record;
    why text;
begin
    for c in select * from (values
        -- The row afterwards, or why the table is copied again.
        ('alter table public.t add c int default 7', '(1,a,1,7)'),
        ('alter table public.t add c int default 7; alter table public.t alter c set default 8',
         '(1,a,1,7)'),
        ('alter table public.t drop n', '(1,a)'),
        ('alter table public.t alter v type text', '(1,a,1)'),
        ('alter table public.t owner to reader', 'it has another owner'),
        ('truncate public.t', 'it was truncated or rewritten'),
        ('alter table public.t add c float8 default random()', 'a migration has rewritten it'),
        ('alter table public.t alter n type int using n + 1', 'a migration has rewritten it'),
        ('alter table public.t alter n type oid', 'a column has another type'),
        ('alter table public.t set unlogged', 'it was unlogged'),
        ('alter table public.t rename to u', 'it was renamed'),
        ('alter table public.t owner to reader; alter table public.t rename to u',
         'it was renamed'),
        ('alter table public.t rename to u; alter table public.u rename to t', 'it was renamed'),
        ('alter table public.t drop constraint t_pkey', 'its key was replaced'),
        ('alter table public.t drop constraint t_pkey, add primary key (id)',
         'its key was replaced'),
        ('alter table public.t rename n to m', 'a column was renamed'),
        ('alter table public.t add c int; alter table public.t drop c', '(1,a,1)'),
        ('alter table public.t add c int; alter table public.t drop c, add c int',
         'a column was added and dropped'),
        ('alter table public.t drop n, add n int', 'a column was replaced'),
        ('drop table public.t; create table public.t (id int)', 'it was replaced')
        ) cases (ddl, wanted)
    loop
        call pg_temp.begin_anew();
        commit;
        call pg_temp.migrate_source(c.ddl);
        call pg_temp.mark_ambiguous();
        call pg_temp.open_window();
        why := split_part(rtrim((table pg_temp.gaps), E'\n'), E'\t', 3);
        if why is not null then
            perform pg_temp.expect('window: ' || c.ddl, why, c.wanted);
            continue;
        end if;
        call pg_temp.follow_names();
        call pg_temp.take_stock_anew();
        call pg_temp.alter_tables(true);
        call pg_temp.take_stock_anew();
        call pg_temp.note_gaps();
        perform pg_temp.expect('window: ' || c.ddl, concat(t, (table pg_temp.gaps)), c.wanted)
        from public.t;
    end loop;
end $$;

-- The follower has replayed a statement, and its old rows have got another value.
call pg_temp.begin_anew();
call pg_temp.migrate_source('alter table public.t add c int default 7');
alter table public.t add c int default 8;
select pg_temp.expect('a replayed default differs', why, 'a new column has other values')
from pg_temp.end_replay((select jsonb_build_object('shapes', jsonb_agg(shape))
                         from pg_temp.their_tables)) right join (select) one on true;

-- Two labels that have changed places make all values ambiguous.
insert into pg_temp.their_labels values (1, 'public.mood', 'a', 1), (2, 'public.mood', 'b', 2);
call pg_temp.update_labels();
update pg_temp.their_labels set label = 'c' where label = 'a';
call pg_temp.update_labels();
select pg_temp.expect('labels are added and renamed',
                      string_agg(enumlabel, '' order by enumsortorder), 'cb') from pg_enum;
update pg_temp.their_labels set label = translate(label, 'bc', 'cb');
call pg_temp.update_labels();
select pg_temp.expect('... but not exchanged', to_regtype('public.mood'), 'null');

-- --- what an entry of the ledger means ---

do $$
declare
    c record;
begin
    for c in select * from (values
        -- The treatment of changes, the copy's snapshot, the kind of gap, whether it is copied.
        ('{}', '', 'apply f'),
        ('{"shape": null}', '', 'skip f'),
        ('{"stale": "why"}', '', 'skip r t'),
        ('{"stale": "why", "misshapen": true}', '', 'skip r f'),
        ('{"once": "why"}', '', 'skip o f'),
        ('{"recheck": true}', '', 'apply d t'),
        ('{"snapshot": "1:2:", "until": 101}', '', 'apply 1:2: f'),
        ('{"snapshot": "1:2:", "until": 100}', '', 'apply f'),
        ('{}', 'enable trigger g', 'apply f'),
        ('{}', 'enable replica trigger g', 'fires f'),
        ('{}', 'enable always trigger g', 'fires f'),
        ('{}', 'enable always rule r', 'fires f')) cases (facts, ddl, wanted)
    loop
        call pg_temp.begin_anew();
        perform pg_temp.note('public.t'::regclass, c.facts::jsonb);
        if c.ddl <> '' then
            create trigger g after insert on public.t execute function public.f();
            create rule r as on delete to public.t do nothing;
            execute 'alter table public.t ' || c.ddl;
        end if;
        perform pg_temp.expect(rtrim(concat_ws(' ', 'ledger:', c.facts, c.ddl)),
                               concat_ws(' ', treatment, snapshot, left((table pg_temp.gaps), 1),
                                         exists (table pg_temp.to_copy)), c.wanted)
        from pg_temp.layout('public', 't', 100) limit 1;
    end loop;
end $$;
select pg_temp.expect('a table that is ' || wanted, treatment, wanted)
from (values ('public', 'unknown'), ('excluded', 'skip')) cases (schema, wanted),
    pg_temp.layout(schema, 'other', 0);

create function pg_temp.key() returns text language sql as $$
    select string_agg(column_name, ' ') from pg_temp.layout('public', 't', 0) where equals <> ''
$$;
alter table public.t add unique (n), alter n set not null;
select pg_temp.expect('rows are found by the primary key', pg_temp.key(), 'id');
alter table public.t replica identity using index t_n_key;
select pg_temp.expect('... or the replica identity', pg_temp.key(), 'n');
alter table public.t drop n, drop constraint t_pkey, add primary key (id) deferrable;
select pg_temp.expect('... but no deferrable key', pg_temp.key(), 'null');
alter table public.t drop constraint t_pkey;
create unique index partial on public.t (id) where id > 0;
create unique index nullable on public.t (v);
call pg_temp.read_versions();
call pg_temp.take_stock_anew();
select pg_temp.expect('without one, by a unique index on all rows', pg_temp.key(), 'v');
create unique index whole on public.t (id);
call pg_temp.read_versions();
call pg_temp.take_stock_anew();
select pg_temp.expect('... preferably one without NULLs', pg_temp.key(), 'id');
call pg_temp.migrate_source('drop index public.whole');
call pg_temp.choose_tables('{}', 3, txid_current_snapshot());
select pg_temp.expect('... but only while the source has it', pg_temp.key(), 'null');

call pg_temp.begin_anew();
begin;
select pg_temp.mark_stale('public.t'::regclass, 'why');
rollback;
vacuum full pg_description;
select pg_temp.expect('the ledger is transactional', entry ? 'shape' and not entry ? 'stale',
                      'true') from pg_temp.followed;
select pg_temp.expect('... and is no comment', obj_description('public.t'::regclass, 'pg_class'),
                      'null');
select pg_temp.note('public.t'::regclass, '{"snapshot": "1:2:", "until": 101}');
call pg_temp.forget_source();
select pg_temp.expect('a new slot makes all stale', concat(treatment, snapshot, ' ',
                      left((table pg_temp.gaps), 1)), 'skip *')
from pg_temp.layout('public', 't', 0) limit 1;

-- --- the last commit ---

call pg_temp.settle_origin('o');
do $$
declare
    c record;
begin
    for c in select * from (values
        ('1/FFFFFFF0', '2/10', true), ('1/FFFFFFF0', '2/10', false), ('0/10', '0/20', false))
        cases (before, stamped, commits)
    loop
        -- Since Postgres 16, a transaction's stamp does this whether it commits or not.
        perform pg_replication_origin_advance('o', c.stamped::pg_lsn),
                pg_replication_origin_advance('o_witness', (
                    to_hex(txid_current()) || substring(c.before, '/.*'))::pg_lsn);
        if c.commits then commit; else rollback; end if;
        call pg_temp.settle_origin('o');
        perform pg_temp.expect('the origin after ' || c, pg_replication_origin_progress('o', false),
                               case when c.commits then c.stamped else c.before end::pg_lsn::text);
        commit;
    end loop;
end $$;
select pg_replication_origin_advance('o', '5/0');
call pg_temp.settle_origin('o');
select pg_temp.expect('... is taken back once', pg_replication_origin_progress('o', false),
                      '5/0'::pg_lsn::text);

-- --- sequences ---

do $$
declare
    c record;
begin
    for c in select * from (values
        -- Its increment and own value; the source's latest and earlier values.
        (1, 5, '[9, 1]', null, '9 t'),
        (1, 9, '[5, 1]', null, '9 t'),
        (1, 9, '[5, 1]', '[7, 1]', '7 t'),
        (1, 9, '[5, 0]', '[5, 0]', '5 f'),
        (1, 9, '[5, 0]', '[5, 1]', '5 t'),
        (1, 5, '[101, 1]', null, '100 t'),
        (-1, 9, '[5, 1]', '[7, 1]', '5 t')) cases (step, own, latest, earlier, wanted)
    loop
        execute format('alter sequence public.s increment %s maxvalue 100', c.step);
        perform setval('public.s', c.own);
        perform pg_temp.set_sequences(('{"public.s": ' || c.latest || '}')::jsonb,
                                      ('{"public.s": ' || c.earlier || '}')::jsonb);
        perform pg_temp.expect('sequence: ' || (c.step, c.own, c.latest, c.earlier),
                               concat(last_value, ' ', is_called), c.wanted) from public.s;
    end loop;
end $$;

-- --- copies ---

create table public.u as select unnest('{a, a, a, b, c, NULL}'::text[]) as v;
begin;
create temp table staged on commit drop as select unnest('{a, a, b, b, d, NULL}'::text[]) as v;
call pg_temp.merge_staged('public.u');
select pg_temp.expect('a copy keeps as many equal rows', array_agg(v order by v),
                      '{a,a,b,b,d,NULL}'),
       pg_temp.expect('... and rewrites none', count(*) filter (where ctid <= '(0,6)'), '4')
from public.u;
commit;

-- Rows that the source has, although they fail its checks.
create domain public.small as int;
create table public.w (n int check (n > 0), d public.small);
alter domain public.small add check (value < 10) not valid;
begin;
select pg_temp.suspend_rules('public.w') as resuming \gset
insert into public.w values (0, 10);
:resuming
commit;
select pg_temp.expect('a copy keeps the checks that its rows fail',
                      (count(*), bool_or(convalidated), max(relchecks)), '(2,t,1)')
from pg_constraint left join pg_class c on c.oid = conrelid
where conrelid = 'public.w'::regclass or contypid = 'public.small'::regtype;
drop table public.w;

-- Another session changes the table after this one's snapshot.
create function pg_temp.holds(query text) returns bool language plpgsql as $$
declare
    answer bool;
begin
    execute query into answer;
    return answer;
end $$;
call pg_temp.begin_anew();
select locking from pg_temp.begin_copy('public.t') \gset
select pg_temp.expect('a table is copied as in the snapshot', pg_temp.holds(:'locking'), 'true');
begin isolation level repeatable read;
select;
\! "$PGBIN/psql" -Xqc 'alter table public.t rename n to m'
select pg_temp.expect('... but not after a column was renamed', pg_temp.holds(:'locking'), 'false');
commit;
truncate public.t;
select pg_temp.expect('... or it got a new file', pg_temp.holds(:'locking'), 'false');

-- --- the event triggers ---

select format(:'triggers', 'pagefs_follow_test', :'scope' || :'shapes') \gexec
create function pg_temp.emitted() returns text language sql as $$
    select coalesce(substring(data, word || '(.*)')::jsonb->>'sql', 'no statement')
    from pg_logical_slot_get_changes('test', null, null), pagefs_follow_test.secret
    where data ~ '^message'
$$;
select pg_create_logical_replication_slot('test', 'test_decoding', true);
alter table public.t add c int;
select pg_temp.expect('the trigger sends a statement', pg_temp.emitted(),
                      'alter table public.t add c int;');
do $$ begin alter table public.t drop c; end $$;
select pg_temp.expect('... but none from a function', pg_temp.emitted(), 'no statement');
create temp table unsent ();
select pg_temp.expect('... and nothing about temporary tables', pg_temp.emitted(), 'null');

\o
select name, got, wanted from pg_temp.results order by place;
