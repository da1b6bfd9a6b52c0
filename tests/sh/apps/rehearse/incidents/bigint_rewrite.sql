-- Widening counters to bigint rewrote a large table under an exclusive lock, timed out, and began
-- again at each restart.
-- source: https://github.com/theopenco/llmgateway/pull/2732
-- rules: long-lock
-- object: hourly_usage
-- squawk: changing-column-type

-- [schema]
create table hourly_usage (id bigserial primary key, tokens int);
insert into hourly_usage (tokens) select n from generate_series(1, 50000) n;

-- [writes]
insert into hourly_usage (tokens) values (:n);
update hourly_usage set tokens = tokens + 100 where id = :n;

-- [migration]
set lock_timeout = '2s';
begin;
alter table hourly_usage alter column tokens type bigint;
commit;
