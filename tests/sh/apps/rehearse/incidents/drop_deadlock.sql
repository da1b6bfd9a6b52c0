-- Dropping unused tables locked two busy ones through foreign keys, in the opposite order to the
-- application's, and deadlocked five deployments.
-- source: https://github.com/Kilo-Org/cloud/pull/5040
-- rules: lock-order
-- object: users|teams
-- squawk: none

-- [schema]
create table teams (id bigserial primary key, seats int);
insert into teams (seats) select 5 from generate_series(1, 2000) n;
create table users (id bigserial primary key, logins int);
insert into users (logins) select 0 from generate_series(1, 50000) n;
create table user_hints (user_id bigint references users);
create table team_hints (team_id bigint references teams);

-- [writes]
begin;
insert into teams (seats) values (5);
update teams set seats = seats + 1 where id = :n;
insert into users (logins) values (0);
update users set logins = logins + 1 where id = :n;
commit;

-- [migration]
set lock_timeout = '2s';
begin;
drop table user_hints;
drop table team_hints;
commit;
