-- A quick new constraint waited for its lock on a busy table, and the queries behind it used up
-- Flagsmith's connections.
-- source: https://status.flagsmith.com/incidents/h64tzjy7btly
-- rules: lock-timeout
-- object: flags
-- squawk: require-lock-timeout require-timeout-settings

-- [schema]
create table flags (id bigserial primary key, version int, enabled bool);
insert into flags (version, enabled) select 1, true from generate_series(1, 50000) n;

-- [writes]
insert into flags (version, enabled) values (1, true);
update flags set enabled = false where id = :n;

-- [migration]
alter table flags add constraint positive_version check (version > 0) not valid;
