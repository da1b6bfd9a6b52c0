-- Takes the source's settings as JSON. Returns the lines of postgresql.conf for those that decide
-- how applications behave, and the names of the others, which belong to the source's machine or
-- don't work here. A role's own value hides the server's, and per-database values are replicated
-- anyway.
with judged as (
    select name, value, theirs.source, case
        when theirs.source in ('user', 'database user') then false
        when name ~ '_tablespaces?$|^effective_cache_size$' then false
        when category ~ 'Statement Behavior|Locale and Formatting|Query Tuning|Compatibility'
            or category ~* 'Lock Management|vacuum'
            or name in ('max_connections', 'max_prepared_transactions', 'max_worker_processes',
                        'max_wal_senders', 'max_replication_slots', 'max_slot_wal_keep_size',
                        'max_wal_size', 'wal_level', 'track_commit_timestamp', 'work_mem',
                        'maintenance_work_mem', 'hash_mem_multiplier', 'temp_buffers',
                        'temp_file_limit', 'password_encryption', 'max_parallel_workers',
                        'max_parallel_workers_per_gather')
            then context not in ('user', 'superuser') or pg_temp.accepts(name, value)
        else false end as is_carried
    from jsonb_to_recordset($1) theirs (name text, value text, source text)
    left join pg_settings using (name)
    where theirs.source not in ('override', 'client', 'session', 'database', 'global')
        and name not in ('port', 'lc_collate', 'lc_ctype', 'max_stack_depth'))
select string_agg(format(E'%s = %s\n', name, ltrim(quote_literal(value), 'E')), '' order by name)
           filter (where is_carried),
       string_agg(name, ', ' order by name) filter (where not is_carried)
from judged
