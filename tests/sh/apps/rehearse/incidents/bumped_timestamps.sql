-- A backfill also set updated_at, which brought thousands of archived issues back into the users'
-- inboxes.
-- source: https://github.com/paperclipai/paperclip/pull/9111
-- note: The source saw this on a development instance.
-- rules: overwritten
-- object: updated_at
-- squawk: none

-- [schema]
create table issues (id bigserial primary key, author int, assignee int, updated_at timestamptz);
insert into issues (author, assignee, updated_at)
    select n % 40, null, date '2020-01-01' + n from generate_series(1, 2000) n;

-- [writes]
insert into issues (author, assignee, updated_at) values (:n % 40, null, date '2020-01-01' + :n);
update issues set updated_at = now() where id = :n;

-- [migration]
set lock_timeout = '2s';
update issues set assignee = author, updated_at = now() where assignee is null;
