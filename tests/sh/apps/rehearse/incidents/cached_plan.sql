-- A migration changed a table's columns, and the running application's prepared statements failed
-- from then on.
-- source: https://github.com/upper/bond/issues/8
-- note: The source names neither the change nor the environment.
-- rules: breaks-application
-- object: accounts
-- squawk: ban-add-column
-- known-miss: history doesn't show which statements the application has prepared

-- [schema]
create table accounts (id bigserial primary key, visits int);
insert into accounts (visits) select 0 from generate_series(1, 500) n;

-- [writes]
insert into accounts (visits) values (0);
select :n = 1 as is_first \gset
\if :is_first
prepare visit as update accounts set visits = visits + 1 where id = $1 returning *;
\endif
execute visit(:n);

-- [migration]
set lock_timeout = '2s';
alter table accounts add column locale text;
