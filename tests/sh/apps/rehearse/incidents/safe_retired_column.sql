-- Drop a column with old values, after the application has stopped using it.
-- source: https://github.com/fly-apps/safe-ecto-migrations
-- known-miss: its values are lost, and the migration must acknowledge that

-- [schema]
create table users (id bigserial primary key, fax text, logins int);
insert into users (fax, logins) select '555-' || n, 0 from generate_series(1, 50000) n;

-- [writes]
insert into users (logins) values (0);
update users set logins = logins + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
alter table users drop column fax;
