-- A unique index failed on duplicates that only production had, which blocked all later migrations.
-- source: https://github.com/husamql3/pstrack/pull/252
-- rules: failed
-- object: points_once
-- squawk: none

-- [schema]
create table points (id bigserial primary key, task int, reason text);
insert into points (task, reason) select n, 'solved' from generate_series(1, 500) n;
insert into points (task, reason) values (7, 'solved');

-- [writes]
insert into points (task, reason) values (500 + :n, 'solved');

-- [migration]
set lock_timeout = '2s';
create unique index points_once on points (task, reason);
