-- From Postgres 15 on. Fixtures and restores turn off triggers by session_replication_role.
select format('revoke %s on parameter %I from %s cascade', privilege_type, parname,
  case when grantee = 0 then 'public' else grantee::regrole::text end)
  from pg_parameter_acl, aclexplode(paracl) where grantee <> 10
  and (parname, privilege_type) <> ('session_replication_role', 'SET')
union all select format('grant set on parameter session_replication_role to %I', $1::name)
