-- Railway added a column and indexed it without CONCURRENTLY, which blocked a central table for
-- half an hour.
-- source: https://datapace.ai/blog/railway-two-migration-outages
-- rules: long-lock
-- object: deployments
-- squawk: require-concurrent-index-creation

-- [schema]
create table deployments (id bigserial primary key, state text);
insert into deployments (state) select 'queued' from generate_series(1, 50000) n;

-- [writes]
insert into deployments (state) values ('queued');
update deployments set state = 'live' where id = :n;

-- [migration]
set lock_timeout = '2s';
begin;
alter table deployments add column region text;
create index deployments_region on deployments (region);
commit;
