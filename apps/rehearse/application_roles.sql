-- On the baseline: the roles under which an application probably runs, if we may log in as others
-- ($1), and then our own, without a name. Those that may write to the most tables come first.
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
