-- Replaces pg_read_all_data and pg_write_all_data by ordinary roles. The predefined roles also
-- reach passwords, the tables of extensions, and the TOAST rows of dropped columns. So their
-- members are moved to stand-in roles, to which role_grant_all_data.sql grants access to the
-- application's tables.
with members as (select 'pagefs' || substr(r.rolname, 3) as stand_in, m.rolname
  from pg_auth_members join pg_authid r on r.oid = roleid join pg_authid m on m.oid = member
  where r.rolname in ('pg_read_all_data', 'pg_write_all_data')
  and m.oid >= 16384 and not m.rolsuper)

(select distinct format('create role %I', stand_in) from members where to_regrole(stand_in) is null)
union all select format('grant %I to %I', stand_in, rolname) from members
