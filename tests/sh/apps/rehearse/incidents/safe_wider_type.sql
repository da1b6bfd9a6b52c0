-- Lift the limit of a varchar, which needs no rewrite, and renew its statistics.
-- source: https://github.com/fly-apps/safe-ecto-migrations

-- [schema]
create table posts (id bigserial primary key, title varchar(80));
insert into posts (title) select 'post ' || n from generate_series(1, 50000) n;

-- [writes]
insert into posts (title) values ('post ' || :n);
update posts set title = 'edited' where id = :n;

-- [migration]
set lock_timeout = '2s';
alter table posts alter column title type text;
analyze posts (title);
