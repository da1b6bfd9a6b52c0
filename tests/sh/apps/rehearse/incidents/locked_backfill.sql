-- A backfill kept the lock of an ALTER TABLE for two minutes, and the next ALTER TABLE deadlocked
-- with a waiting query.
-- source: https://github.com/boardsesh/boardsesh/pull/3496
-- rules: long-lock lock-order
-- object: route_counts
-- squawk: none

-- [schema]
create table routes (id bigserial primary key, grade int);
insert into routes (grade) select n % 9 from generate_series(1, 2000) n;
create table route_counts (id bigserial primary key, ascents int);
insert into route_counts (ascents) select 0 from generate_series(1, 50000) n;

-- [writes]
begin;
insert into routes (grade) values (:n % 9);
update routes set grade = 5 where id = :n;
insert into route_counts (ascents) values (0);
update route_counts set ascents = ascents + 1 where id = :n;
commit;

-- [migration]
set lock_timeout = '2s';
begin;
alter table route_counts add column revision bigint;
update route_counts set revision = id;
alter table routes add column revision bigint;
commit;
