-- The statements that would let this role run an undo; '' if it can.
-- $1: it may set session_replication_role. $2: it has to end WAL segments.
select concat_ws(' ',
    case when $1 then null
         when current_setting('server_version_num')::int < 150000
         then format('ALTER ROLE %I SUPERUSER;', current_user)
         else format('GRANT SET ON PARAMETER session_replication_role TO %I;', current_user) end,
    'GRANT EXECUTE ON FUNCTION ' || string_agg(name, ', ') || format(' TO %I;', current_user))
from unnest(array['pg_replication_origin_create', 'pg_replication_origin_drop',
                  'pg_replication_origin_oid', case when $2 then 'pg_switch_wal' end]) name
where not has_function_privilege(name::regproc::oid, 'execute')
