-- Removes what would let the new role gain privileges through a database's objects. It runs after
-- role_hand_over.sql. Objects that a superuser still owns, such as an extension's function, may use
-- tables and functions that the role now owns.
select format('alter routine %s security invoker', p.oid::regprocedure) from pg_proc p
  where p.oid >= 16384 and prosecdef and
  proowner not in (select oid from pg_authid r where r.oid >= 16384 and not r.rolsuper)

union all select format('revoke select (%I) on %s from %s cascade', attname,
  attrelid::regclass,
  case when a.grantee = 0 then 'public' else a.grantee::regrole::text end)
  from pg_attribute, aclexplode(attacl) a
  where attrelid = any ('{pg_authid, pg_shadow, pg_subscription}'::regclass[]::oid[]) and
  attname in ('rolpassword', 'passwd', 'subconninfo')

union all select format('revoke %s on %s from %s cascade', a.privilege_type, name,
  case when a.grantee = 0 then 'public' else a.grantee::regrole::text end) from (
  select 'routine ' || objoid::regprocedure, (select proacl from pg_proc where oid = objoid),
    initprivs from pg_init_privs where classoid = 'pg_proc'::regclass
  union all select 'table ' || objoid::regclass,
    (select relacl from pg_class where oid = objoid), initprivs from pg_init_privs
    where classoid = 'pg_class'::regclass and objsubid = 0 and objoid < 16384
  ) o (name, acl, initial), aclexplode(nullif(acl, initial)) a
  where not exists (select from aclexplode(initial) b where b.grantee in (a.grantee, 0) and
  b.privilege_type = a.privilege_type)
