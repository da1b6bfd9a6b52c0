-- Make a unique constraint from an index that was built concurrently.
-- source: https://githubissues.com/premium-minds/sonar-postgres-plugin/30

-- [schema]
create table users (id bigserial primary key, token uuid, logins int);
insert into users (token, logins) select gen_random_uuid(), 0 from generate_series(1, 50000) n;

-- [writes]
insert into users (token, logins) values (gen_random_uuid(), 0);
update users set logins = logins + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
create unique index concurrently users_token on users (token);
alter table users add constraint users_token unique using index users_token;
