-- For oracle.t: writes every type of record that fs/postgres/redo/record_kinds.c calls lazy.
set enable_seqscan = off;
set enable_bitmapscan = off;

-- tables: each kind of change, first on pages that are all-visible
select from plain where id = 100 for update;
delete from plain where id between 200 and 400;
update plain set n = 1 where id % 300 = 0;
update plain set pad = repeat('y', 900) where id between 1000 and 1200;
insert into plain values (0, 0, '') on conflict do nothing;
insert into plain select -1, 0, string_agg(md5(i::text), '') from generate_series(1, 900) i;
\copy plain (id) from program 'seq 7000 9000'
begin; select from plain where id = 2000 for share; savepoint s;
update plain set n = 2 where id = 2000; commit;
create table unsettled (id int primary key);
insert into unsettled values (1); delete from unsettled;
begin; update plain set n = 3 where id = 3000; insert into unsettled values (2); prepare transaction 'p';
vacuum unsettled; -- frees a row, but the page doesn't become all-visible
select from plain where id = 3000 for key share;
commit prepared 'p';
begin; insert into plain values (-2); rollback;
select count(nextval('counter')) from generate_series(1, 100);
update plain set n = 4 where id % 300 = 0;
select count(*) from plain where n > 0;
vacuum (freeze, analyze) plain;
insert into plain values (-3);
update plain set n = 5 where id = 5000;

-- files: truncated and grown again, dropped, replaced
delete from shrinks where id > 2000;
vacuum shrinks, emptied;
insert into shrinks select * from plain limit 1000;
insert into emptied select * from plain limit 10;
update dropped set n = 1;
drop table dropped;
vacuum full rewritten;
select pg_truncate_visibility_map('unmapped');
insert into unlogged values (1);
truncate unlogged;
create index on plain (pad) where id > 0;
select pg_switch_wal();

-- B-trees
insert into deep select repeat(md5(i::text), 30) from generate_series(1, 600) i;
delete from deep;
vacuum (truncate off) deep;
select txid_current();
vacuum (truncate off) deep;
insert into deep select repeat(md5(i::text), 30) from generate_series(1, 300) i;
insert into twins select i % 3 from generate_series(1, 4000) i;
delete from twins where (ctid::text::point)[1]::int % 2 = 0;
vacuum twins;
insert into twins select i % 3 from generate_series(1, 2000) i;
delete from twins where n = 2;
select count(*) from twins where n = 2;
insert into twins select 2 from generate_series(1, 3000);

-- hash
insert into hashed select i % 7 from generate_series(1, 7000) i;
delete from hashed where n = 1;
select count(*) from hashed where n = 1;
insert into hashed select 1 from generate_series(1, 1000);
delete from hashed where (ctid::text::point)[1]::int % 3 = 0;
vacuum hashed;
create index on rewritten using hash (id);

-- GIN
insert into inverted select i, array[0] || case when i < 900 then array[i] end from generate_series(1, 25000) i;
select gin_clean_pending_list('inverted_later');
delete from inverted where id between 500 and 24000;
vacuum inverted;

-- GiST, SP-GiST, and generic records
insert into spatial select i, point(i, noise(i) % 10), repeat('a', 9 - i / 500) || noise(i) from generate_series(1, 100) i;
delete from spatial where id < 50;
vacuum spatial;
insert into spatial select i, point(i, noise(i) % 10), repeat('a', 9 - i / 500) || noise(i) from generate_series(101, 4000) i;
delete from spatial where id between 1000 and 3000;
select count(id) from spatial where p <-> point(0, 0) > 0 and p <@ circle(point(2000, 0), 900);
insert into spatial select 0, point(2000, i % 10), '' from generate_series(1, 300) i;
vacuum spatial;
select txid_current();
vacuum spatial;

-- BRIN
insert into ranged select i, repeat('m', 400) from generate_series(1, 40) i;
create index ranges on ranged using brin (id, word) with (pages_per_range = 1);
update ranged set id = -id;
update ranged set word = (select 'z' || string_agg(md5(i::text), '') from generate_series(1, 45) i);
select brin_desummarize_range('ranges', 3), brin_summarize_new_values('ranges');

-- pgvector, where it is installed
select count(*) > 0 as has_vector from pg_available_extensions where name = 'vector' \gset
\if :has_vector
create extension vector;
create table embedded as select i, array[noise(i), noise(-i), i]::vector(3) v from generate_series(1, 200) i;
create index on embedded using hnsw (v vector_l2_ops);
create index on embedded using ivfflat (v vector_l2_ops) with (lists = 4);
insert into embedded select -i, v + v from embedded;
delete from embedded where i % 3 = 0;
vacuum embedded;
\endif

-- shared catalogs, and a message
create role newcomer;
select pg_logical_emit_message(true, 'p', 'm');

-- since Postgres 19, a slot turns logical decoding on
select current_setting('server_version_num')::int >= 190000 as since_19 \gset
\if :since_19
select from pg_create_logical_replication_slot('passing', 'pgoutput');
insert into plain values (-4);
select pg_drop_replication_slot('passing');
\endif

-- with checksums, hints are logged; without page images, by a record that has no content
update unhinted set n = 1 where id = 1;

-- rows of aborted transactions, which nothing has read since
begin;
delete from plain where id between 100 and 400;
insert into twins values (-1);
rollback;

-- since Postgres 19, COPY FREEZE and a scan set the visibility map in their own records. This comes
-- last, so that those maps haven't been written yet.
begin; create table frozen (id int);
\copy frozen from program 'seq 3000' with (freeze)
commit;
delete from frozen where id = 1;
create table scanned as select * from plain limit 0;
insert into scanned select * from plain limit 300;
select count(*) from scanned;
