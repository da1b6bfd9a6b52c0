-- The locks of the session with pid $1, and the end of the WAL. A lock that isn't granted yet
-- counts, too: others already queue behind it.
with l as (select * from pg_locks where pid = $1::int)
select json_build_object(
  'wal', pg_current_wal_insert_lsn() - '0/0',
  'xact', (select split_part(virtualxid, '/', 2)::int8 from l
    where locktype = 'virtualxid' and mode = 'ExclusiveLock' limit 1),
  'waits', exists (select from l where not granted),
  'locks', (select json_agg(json_build_object('oid', relation::int8, 'mode', mode,
      'indexed', (select indrelid::int8 from pg_index where indexrelid = relation)))
    from l where locktype = 'relation' and relation >= 16384))
