-- n8n copied rows with their ids into a replacement table, whose sequence began at 1, so inserts
-- collided with them.
-- source: https://github.com/n8n-io/n8n/pull/10108
-- rules: breaks-application
-- object: run_tags.*(pkey|seq|duplicate)|(sequence|duplicate).*run_tags
-- squawk: none

-- [schema]
create table run_tags (id bigserial primary key, tag text);
insert into run_tags (tag) select 'tag ' || n from generate_series(1, 500) n;

-- [writes]
insert into run_tags (tag) values ('tag ' || :n);

-- [migration]
set lock_timeout = '2s';
begin;
create table run_tags_new (id bigserial primary key, tag text not null);
insert into run_tags_new select id, tag from run_tags;
grant select, insert, update, delete on run_tags_new to app;
grant usage on sequence run_tags_new_id_seq to app;
drop table run_tags;
alter table run_tags_new rename to run_tags;
commit;
analyze run_tags;
