-- Returns the reason why clients may not log in to a replica as the role $1, in this database; no
-- row if they may. SET ROLE gives a session the rights of every role that it is a member of.
with login as (select * from pg_authid where rolname = $1::name),
reached as (select r.* from pg_authid r, login where pg_has_role(login.oid, r.oid, 'member'))

select 1, 'doesn''t exist' where not exists (select from login)

union all select 2, 'is a superuser, or a member of one' from reached where rolsuper

union all select 3, 'has REPLICATION, or is a member of a role that has'
  from reached where rolreplication

union all select 4, 'is a member of ' || rolname from reached
  where rolname in ('pg_read_server_files', 'pg_write_server_files', 'pg_execute_server_program')

union all select 5, 'may call ' || proname from pg_proc p, reached
  where proname in ('pg_read_file', 'pg_read_binary_file', 'pg_ls_dir', 'pg_stat_file', 'lo_import',
    'lo_export', 'pg_file_write', 'pg_file_unlink', 'pg_promote', 'pg_reload_conf',
    'dblink_connect_u')
  and has_function_privilege(reached.oid, p.oid, 'execute')

union all select 6, 'can''t log in with a SCRAM password' from login
  where not rolcanlogin or coalesce(rolpassword, '') not like 'SCRAM-SHA-256$%'

union all select 7, 'may not connect to ' || current_database() from login
  where not has_database_privilege(oid, current_database(), 'connect')

order by 1, 2 limit 1
