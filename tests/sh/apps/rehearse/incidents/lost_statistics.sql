-- Widening a varchar discarded the column's statistics, and Lemmy's queries timed out until it was
-- analyzed.
-- source: https://github.com/LemmyNet/lemmy/pull/5148
-- rules: disappeared
-- object: statistics.*\burl\b|\burl\b.*statistics
-- squawk: changing-column-type

-- [schema]
create table posts (id bigserial primary key, url varchar(512), score int);
insert into posts (url, score) select '/link/' || n, 0 from generate_series(1, 50000) n;
create index posts_link on posts (url);

-- [writes]
insert into posts (url, score) values ('/link/' || :n, 0);
update posts set score = score + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
alter table posts alter column url type varchar(2000);
