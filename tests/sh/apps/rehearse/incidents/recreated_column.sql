-- To lengthen a varchar, TypeORM's generated migration dropped the column and added it again,
-- empty.
-- source: https://github.com/typeorm/typeorm/pull/12388
-- note: The source reports a bug of the tool, not one outage.
-- rules: data-loss overwritten
-- object: nickname
-- squawk: ban-drop-column

-- [schema]
create table profiles (id bigserial primary key, nickname varchar(50));
insert into profiles (nickname) select 'user ' || n from generate_series(1, 500) n;

-- [writes]
insert into profiles (nickname) values ('user ' || :n);
update profiles set nickname = 'renamed' where id = :n;

-- [migration]
set lock_timeout = '2s';
begin;
alter table profiles drop column nickname;
alter table profiles add column nickname varchar(100);
commit;
