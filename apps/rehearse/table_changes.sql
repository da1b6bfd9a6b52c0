-- Reads the state and counters of tables. It runs in the migration's own session, and so sees that
-- session's uncommitted changes. The caller prepends the definition of `wanted`, which has the oids
-- of the tables (null: all), and whether their sizes are needed. Finding a size briefly takes a
-- lock, so the size is left out if another session could make us wait.
select pg_catalog.json_build_object(
  'xact', (select pg_catalog.split_part(virtualxid, '/', 2)::pg_catalog.int8
    from pg_catalog.pg_locks
    where pid = pg_catalog.pg_backend_pid() and locktype = 'virtualxid' limit 1),
  'short_lock_timeout', pg_catalog.current_setting('lock_timeout') like '%ms',
  'tables', (select pg_catalog.json_object_agg(c.oid, pg_catalog.json_build_object(
      'file', relfilenode::pg_catalog.int8,
      'scans', pg_catalog.pg_stat_get_xact_numscans(c.oid),
      'rows_scanned', pg_catalog.pg_stat_get_xact_tuples_returned(c.oid),
      'index_rows', (select pg_catalog.sum(pg_catalog.pg_stat_get_xact_tuples_returned(indexrelid))
                     from pg_catalog.pg_index where indrelid = c.oid),
      'inserted', pg_catalog.pg_stat_get_xact_tuples_inserted(c.oid),
      'updated', pg_catalog.pg_stat_get_xact_tuples_updated(c.oid),
      'deleted', pg_catalog.pg_stat_get_xact_tuples_deleted(c.oid),
      'dropped', array(select attnum from pg_catalog.pg_attribute
                       where attrelid = c.oid and attisdropped),
      'bytes', case when may_measure then pg_catalog.pg_total_relation_size(c.oid) end))
    from pg_catalog.pg_class c
    where c.oid = any (coalesce(oids,
        array(select oid from pg_catalog.pg_class where oid >= 16384)))
      and relkind in ('r', 'p', 'v', 'm', 'f') and relpersistence <> 't'))
from (select oids, sizes and not exists (select from pg_catalog.pg_locks
    where mode = 'AccessExclusiveLock' and locktype = 'relation'
      and pid is distinct from pg_catalog.pg_backend_pid())
  from wanted offset 0) w(oids, may_measure)
