-- A new, indexed column had no statistics, so lookups by it scanned 300 million rows and overloaded
-- the database.
-- source: https://github.com/ankane/strong_migrations/pull/303
-- rules: other
-- object: (statistics|analyz).*parent_id|parent_id.*(statistics|analyz)
-- squawk: none
-- known-miss: it gets only a warning, since no running query uses the new column

-- [schema]
create table activities (id bigserial primary key, kind text);
insert into activities (kind) select 'call' from generate_series(1, 50000) n;

-- [writes]
insert into activities (kind) values ('call');
update activities set kind = 'visit' where id = :n;

-- [migration]
set lock_timeout = '2s';
alter table activities add column parent_id bigint;
create index concurrently activities_parent on activities (parent_id);
alter table activities add constraint activities_parent_fk
    foreign key (parent_id) references activities not valid;
alter table activities validate constraint activities_parent_fk;
