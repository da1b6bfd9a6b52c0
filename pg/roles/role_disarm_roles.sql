-- Make the role $1 a member of all ordinary roles, and revoke from those roles whatever could lead
-- to a superuser's rights. From Postgres 16 on, a membership has a grantor, and CREATEROLE is
-- harmless.
with ordinary as (select * from pg_authid where oid >= 16384 and not rolsuper),
version as (select current_setting('server_version_num')::int >= 160000 as from_16)

select format('revoke %I from %I %s cascade', r.rolname, m.rolname,
  case when from_16 then 'granted by ' || a.grantor::regrole end)
  from version, pg_auth_members a join pg_authid r on r.oid = a.roleid
  join ordinary m on m.oid = a.member where r.oid not in (select oid from ordinary)

union all select format('alter role %I noreplication %s', rolname,
  case when not from_16 then 'nocreaterole' end)
  from version, ordinary where rolreplication or rolcreaterole

union all select format('grant %I to %I %s', rolname, $1::name,
  case when from_16 then 'with admin true' end)
  from version, ordinary r where not pg_has_role(r.oid, $1::name, 'member')

union all select format('grant create on tablespace %I to %I', spcname, $1::name)
  from pg_tablespace where spcname <> 'pg_global'
