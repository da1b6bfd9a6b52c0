-- What the source has and a cut-over can't bring over, as findings (cutover_impl.h). This is
-- appended to scope.sql, and any role may run it.
, this_database as (select oid from pg_database where datname = current_database()),
our_superuser as (select * from pg_roles where rolname = current_setting('pagefs.superuser')),
settings as (
    select setrole, setting from pg_db_role_setting, unnest(setconfig) setting
    where setdatabase in (0, (table this_database))),
found (kind, message, name) as (
    select 'data', 'the role may not read %s: grant it SELECT', name from relations
    where relkind in ('r', 'm', 'S') and (not is_readable or row_security_active(oid))
    union all
    select 'data', 'the role may not read the large objects of %s: make it a member',
           lomowner::regrole::text
    from pg_largeobject_metadata
    where not current_setting('lo_compat_privileges')::bool
        and not current_setting('is_superuser')::bool
        and not exists (select from aclexplode(coalesce(lomacl, acldefault('L', lomowner)))
                        where privilege_type = 'SELECT'
                            and (grantee = 0 or pg_has_role(grantee, 'usage')))
    union all
    select 'data', 'the prepared transactions %s: commit them or roll them back', quote_literal(gid)
    from pg_prepared_xacts where database = current_database() and prepared < now() - interval '1 s'
    union all
    select 'databases', 'the databases %s, which need followers of their own', quote_ident(datname)
    from pg_database where not datistemplate and datname not in (current_database(), 'postgres')
    union all
    select 'passwords', 'the options of user mappings for %s, which the role may not read',
           quote_ident(srvname)
    from pg_user_mappings where umoptions is null and not current_setting('is_superuser')::bool
    union all
    select 'replication', 'the subscriptions %s: create them again', quote_ident(subname)
    from pg_subscription where subdbid = (table this_database)
    union all
    select 'replication', 'the slots %s, whose consumers have to start again', slot_name
    from pg_replication_slots
    where database = current_database() and not temporary
        and slot_name <> current_setting('pagefs.follower')
    union all
    select 'jobs', '%s starts no jobs here. Deactivate them on the source; then correct nodeport '
               'in cron.job here, and set cron.launch_active_jobs = on', extname
    from pg_extension where extname = 'pg_cron'
    union all
    select 'definitions', format('the membership of %%s in %s, which is the superuser here',
                                 roleid::regrole), member::regrole::text
    from pg_auth_members join our_superuser n on n.oid = roleid where not rolsuper
    union all
    select 'definitions', 'the settings %s, which depend on the machine',
           setting || coalesce(' of ' || nullif(setrole, 0)::regrole, '')
    from settings where setting ~ '^\w*_(libraries|tablespaces?)='
    union all
    select 'note', 'anything in the database %s stays on the source', datname
    from pg_database where datname = 'postgres' and datname <> current_database()
    union all
    select 'note', 'the role %s is a superuser here, so it bypasses row security', rolname
    from our_superuser where not rolsuper
    union all
    select 'note', 'as on the source, these roles can''t connect or are read-only: %s',
           quote_ident(rolname)
    from pg_roles r
    where rolcanlogin and (
        rolconnlimit = 0 or not has_database_privilege(oid, current_database(), 'connect')
        or oid in (select setrole from settings
                   where setting ~* '^default_transaction_read_only=(on|t|y|1)'))
    union all
    select 'note', 'what is in the tablespaces %s is in the default one here', quote_ident(spcname)
    from pg_tablespace where spcname !~ '^pg_' and oid in (select reltablespace from pg_class)
    union all
    select 'note', 'the extensions %s belong to the superuser here', extname
    from pg_extension join pg_roles r on r.oid = extowner where not rolsuper
    union all
    select 'note', 'these were excluded, and stay on the source: %s', name
    from unnest(string_to_array(current_setting('pagefs.excluded_schemas'), ',')
                || string_to_array(current_setting('pagefs.excluded_extensions'), ',')) name)
select kind, format(message, array_to_string((array_agg(distinct name))[:20], ', ')
                    || case when count(distinct name) > 20 then ' and others' else '' end)
from found group by kind, message order by kind, message
