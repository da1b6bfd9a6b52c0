-- A migration created a view without privileges for the application's role, whose queries were then
-- denied.
-- source: https://github.com/transcom/mymove/pull/7958
-- note: The source saw this on a demo system. The renamed table is our assumption.
-- rules: breaks-application disappeared
-- object: stations.*(privilege|permission|\bapp\b)|(privilege|permission|\bapp\b).*stations
-- squawk: none

-- [schema]
create table stations (id bigserial primary key, name text);
insert into stations (name) select 'station ' || n from generate_series(1, 500) n;

-- [writes]
insert into stations (name) values ('station ' || :n);
update stations set name = 'moved' where id = :n;

-- [migration]
set lock_timeout = '2s';
begin;
alter table stations rename to locations;
create view stations as select * from locations;
commit;
