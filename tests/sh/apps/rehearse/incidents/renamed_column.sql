-- PyPI renamed a column, and had an outage until the code with the new name was deployed.
-- source: https://github.com/pypi/warehouse/pull/11157
-- rules: breaks-application
-- object: limits
-- squawk: renaming-column

-- [schema]
create table tokens (id bigserial primary key, limits text, uses int);
insert into tokens (limits, uses) select 'project ' || n, 0 from generate_series(1, 500) n;

-- [writes]
insert into tokens (limits, uses) values ('project ' || :n, 0);
update tokens set uses = uses + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
alter table tokens rename column limits to permissions;
