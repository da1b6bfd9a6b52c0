-- From Postgres 15 on. Fixtures and restores turn off triggers by session_replication_role.
select format('revoke all on parameter %I from %s cascade', parname,
  case when grantee = 0 then 'public' else grantee::regrole::text end)
  from pg_parameter_acl, aclexplode(paracl) where grantee <> 10
union all select format('grant set on parameter session_replication_role to %I', $1::name)
