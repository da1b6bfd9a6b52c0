-- An interrupted build left an invalid index, the retry skipped it because of IF NOT EXISTS, and
-- PostHog's lookups scanned the table.
-- source: https://github.com/PostHog/posthog/pull/93452
-- rules: other
-- object: hooks_export
-- squawk: none

-- [schema]
create table hooks (id bigserial primary key, export_id bigint, runs int);
insert into hooks (export_id, runs) select n, 0 from generate_series(1, 50000) n;
-- The state in which an interrupted CREATE INDEX CONCURRENTLY leaves its index.
create index hooks_export on hooks (export_id);
reset role;
update pg_index set indisvalid = false where indexrelid = 'hooks_export'::regclass;

-- [writes]
insert into hooks (export_id, runs) values (:n, 0);
update hooks set runs = runs + 1 where id = :n;

-- [migration]
set lock_timeout = '2s';
create index concurrently if not exists hooks_export on hooks (export_id);
