-- Django added a NOT NULL column and dropped its default, so writes without a value for it failed.
-- source: https://github.com/makinacorpus/django-safedelete/issues/208
-- note: That the writer is code from before the migration is our assumption.
-- rules: breaks-application
-- object: is_hidden
-- squawk: ban-drop-default adding-required-field

-- [schema]
create table documents (id bigserial primary key, title text);
insert into documents (title) select 'document ' || n from generate_series(1, 500) n;

-- [writes]
insert into documents (title) values ('document ' || :n);
update documents set title = 'edited' where id = :n;

-- [migration]
set lock_timeout = '2s';
begin;
alter table documents add column is_hidden boolean not null default false;
alter table documents alter column is_hidden drop default;
commit;
