-- Lists the roles that an application probably uses, if we may log in as other roles ($1). It runs
-- on the baseline, the unmigrated copy (comparison.h). Roles that may write to the most tables come
-- first. The last row, which has no name, stands for our own role.
(select r.oid, rolname
 from pg_roles r, pg_class c
 where $1::bool and rolcanlogin and not rolsuper and rolname <> session_user
   and rolconnlimit <> 0 and has_database_privilege(r.oid, current_database(), 'connect')
   and c.oid >= 16384 and relkind in ('r', 'p', 'v', 'm') and not relispartition
   and has_table_privilege(r.oid, c.oid, 'select, insert, update, delete')
 group by 1, 2
 order by count(*) filter (where has_table_privilege(r.oid, c.oid, 'insert')) desc, count(*) desc, 2
 limit 4)
union all
select oid, null from pg_roles where rolname = session_user
