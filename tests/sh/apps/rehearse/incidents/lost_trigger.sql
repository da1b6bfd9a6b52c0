-- An upgrade of Kinto lost the triggers that set a timestamp, and no record could be created
-- afterwards.
-- source: https://github.com/Kinto/kinto/issues/559
-- note: That CASCADE took the triggers is our assumption.
-- rules: disappeared breaks-application
-- object: records_stamp|modified
-- squawk: ban-drop-function

-- [schema]
create table records (id bigserial primary key, body text, modified timestamptz not null);
create function stamp() returns trigger language plpgsql
    as 'begin new.modified = now(); return new; end';
create trigger records_stamp before insert or update on records
    for each row execute function stamp();
insert into records (body) select 'record ' || n from generate_series(1, 500) n;

-- [writes]
insert into records (body) values ('record ' || :n);

-- [migration]
set lock_timeout = '2s';
begin;
drop function stamp() cascade;
create function stamp() returns trigger language plpgsql
    as 'begin new.modified = clock_timestamp(); return new; end';
commit;
