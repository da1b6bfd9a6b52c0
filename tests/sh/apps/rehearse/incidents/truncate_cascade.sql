-- Linear emptied a new table with CASCADE, which also emptied the customers' tables that referred
-- to it.
-- source: https://linear.app/blog/linear-incident-on-jan-24th-2024
-- rules: data-loss
-- object: comments
-- squawk: ban-truncate-cascade

-- [schema]
create table drafts (id bigint primary key);
insert into drafts values (1), (2);
create table comments (id bigserial primary key, body text, draft_id bigint references drafts);
insert into comments (body) select 'comment ' || n from generate_series(1, 50000) n;

-- [writes]
insert into comments (body) values ('comment ' || :n);
update comments set body = 'edited' where id = :n;

-- [migration]
set lock_timeout = '2s';
truncate drafts cascade;
