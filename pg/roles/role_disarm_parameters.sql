-- Revokes grants on parameters, which exist from Postgres 15 on. The role $1 may set
-- session_replication_role, since fixtures and restores use it to turn off triggers.
select format('revoke %s on parameter %I from %s cascade', privilege_type, parname,
  case when grantee = 0 then 'public' else grantee::regrole::text end)
  from pg_parameter_acl, aclexplode(paracl) where grantee <> 10
  and (parname, privilege_type) <> ('session_replication_role', 'SET')
union all select format('grant set on parameter session_replication_role to %I', $1::name)
