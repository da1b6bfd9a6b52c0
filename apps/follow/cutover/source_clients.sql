-- The sessions that could write to the source's database, for the query that follows. A role sees
-- only a few columns of other roles' sessions. If our role isn't a superuser, then superusers
-- belong to the hosting provider, whose sessions count only while they write.
with clients as (
    select pid, backend_xid is not null as is_writing,
           format('process %s of %I%s', pid, usename,
                  ' (' || nullif(application_name, '') || ')') as name,
           pg_has_role(usesysid, 'usage') or pg_has_role('pg_signal_backend', 'usage') as may_end,
           rolsuper and not current_setting('is_superuser')::bool as is_providers
    from pg_stat_activity join pg_roles r on r.oid = usesysid
    where datname = current_database() and pid <> pg_backend_pid()
        and application_name !~ '^pagefs_follow_'
        and coalesce(backend_type, 'client backend') = 'client backend'
        and pid not in (select pid from pg_stat_replication)),
writers as (
    select name from clients where is_writing
    union all
    select format('the prepared transaction %L', gid) from pg_prepared_xacts
    where database = current_database())
