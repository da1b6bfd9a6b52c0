-- For follow_ddl.t. Each line is sent by itself. After each paragraph, the databases are compared.

-- new tables, and values of many types
create type mood as enum ('sad', 'ok')
create domain cents as int check (value >= 0)
create type pair as (a int, b text)
create extension citext
create table "Odd: ""name"", [1]" ("a b" text primary key, "new-tuple:" int[], "B" bit(3), m mood, c cents, p pair)
create table kinds (id citext primary key, f float8, n numeric, b bool, y bytea, t timestamptz, i interval, j json, big text, ch char(3), mo money)
create table whole (id int primary key, v varchar(5) check (v in ('a', 'b', 'longer'))) partition by range (id)
create table part1 partition of whole for values from (0) to (10)
create table audit (n int, what json)
alter table audit replica identity full
create table keyless (n int, t text)
create table counted (id int generated always as identity primary key, n int not null, twice int generated always as (n * 2) stored)
create table child (id serial primary key, counted int references counted on delete cascade)
create table heir (extra int) inherits (keyless)
create table nothing ()
create table fires (id int primary key)
create function log_it() returns trigger language plpgsql as $$ begin insert into public.audit values (new.id); return new; end $$
create trigger t after insert on fires for each row execute function log_it()
alter table fires enable always trigger t
create view cheap as select id, v from whole where v in ('a', 'b')
create sequence invoice start 100
insert into whole values (1, 'a'), (2, 'b')

-- changes of their rows
insert into "Odd: ""name"", [1]" values ('null', '{1,null}', '101', 'sad', 1, (1, 'x''y')), (E'it''s \\ \n new-tuple: ä', null, null, null, null, null)
update "Odd: ""name"", [1]" set "a b" = 'unchanged-toast-datum' where c = 1
insert into kinds select 'Key', 0.1::float8 + 0.2, 'NaN', true, '\x00ff', now(), '-1 day 2 s', '{"a":  1}', string_agg(md5(i::text), ''), 'a', 1.5 from generate_series(1, 500) i
update kinds set b = false, f = '-Infinity'
insert into audit values (1, '{}'), (1, '{}'), (2, null), (3, '[]')
update audit set n = 5 where ctid = '(0,1)' or what is null
delete from audit where n = 3
insert into keyless values (1, 'a'), (1, 'a'), (2, 'b'); insert into heir values (3, 'c', 4); insert into nothing default values
insert into counted (n) select generate_series(1, 5); insert into child (counted) select id from counted
update counted set n = n + 1; delete from counted where id = 2
select nextval('invoice'), pg_logical_emit_message(true, 'other', 'table x'), pg_logical_emit_message(false, 'other', 'y')

-- changes that the stream doesn't describe well enough
update keyless set n = 7 where n = 2; insert into fires values (9)
truncate child; update counted set id = default where id = 1
alter table kinds set unlogged
insert into kinds (id) values ('while unlogged')
alter table kinds set logged

-- columns, among rows of both shapes
insert into counted (n) values (10)
alter table counted add flag bool default true not null
alter table counted alter flag drop default
insert into counted (n, flag) values (11, false)
alter type mood add value 'fine' before 'ok'
alter table whole add m mood default 'ok'
insert into whole values (3, 'a', 'fine')
alter table kinds drop ch
alter table kinds add seen timestamptz default now()
update kinds set n = 1
alter table item add again int; update item set again = 1; alter table item drop again; alter table item add again int
alter table account add c int; update account set c = 1 where id = 1; alter table account rename c to d; alter table account add c int
alter table keyless add later int default 3
drop view cheap
alter table whole alter v type varchar(9)
create view cheap as select id, v from whole where v in ('a', 'b')
insert into whole values (4, 'longer')
create table part2 partition of whole for values from (10) to (20)
update whole set id = 12 where id = 2

-- indexes, policies, triggers, functions, privileges and comments
create unique index concurrently by_n on counted (n) where flag
create index on whole (v)
alter table counted enable row level security
create policy own on counted using (id = 1)
alter table counted add constraint small check (n < 5) not valid
create or replace function log_it() returns trigger language plpgsql as $$ begin return new; end $$
alter table fires disable trigger t
grant select, update (n) on counted to reader with grant option
revoke execute on function log_it from public
comment on column counted.n is 'it IS a number'
comment on table "Odd: ""name"", [1]" is 'odd'
alter table child set (fillfactor = 70), alter counted set statistics 500
alter sequence invoice increment 5 restart 7
alter default privileges in schema public grant select on tables to reader
create schema other
create statistics other.s on id, counted from child

-- renames and rewrites
alter table counted rename n to number
insert into counted (number, flag) values (0, false)
alter table item rename to swapped
alter table fires rename to item
alter table swapped rename to fires
insert into item values (20); insert into fires (price) values (21)
alter table child set schema other
alter table fires alter price type bigint using price * 100
alter table kinds add token float8 default random()
alter table kinds drop b
alter table kinds add b bool
alter type mood rename value 'sad' to 'glad'
alter type pair add attribute c int
create table saved as select * from whole
do $$ begin execute 'alter table saved add primary key (id)'; update saved set id = id + 100; end $$

-- removals
alter table whole detach partition part1
insert into part1 values (50, 'a')
drop policy own on counted
alter table counted disable row level security, drop constraint small, alter flag drop not null, alter id drop identity
insert into counted values (99, 99)
drop index by_n
revoke all on counted from reader
comment on column counted.number is null
create temp table saved (); drop table saved
drop table audit
create table audit (other text primary key)
insert into audit values ('anew')
create table brief (id int primary key); insert into brief values (1); drop table brief
drop schema other cascade
truncate whole, fires restart identity

-- a column's options, storage and compression, and those of its TOAST table
create table tuned (id int primary key, t text)
insert into tuned values (1, 'a')

-- ... are followed
alter table tuned alter id set (n_distinct = 4), alter t set storage external
alter table tuned set (toast.autovacuum_enabled = off)
alter table tuned alter t set compression pglz
