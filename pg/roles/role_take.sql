-- Create the role $1, or rename the role inherited from the parent database, and give it access to
-- all databases.
select coalesce((select case when rolname = $1::name then 'select'
  else format('alter role %I rename to %I', rolname, $1::name) end from pg_authid
  where oid >= 16384 and starts_with(rolname, 'pagefs_')
  and length(rolname) = length($1::name)
  and ltrim(substr(rolname, 8), '0123456789abcdef') = ''
  order by rolname <> $1::name, oid limit 1), format('create role %I', $1::name))
union all select format('alter role %I nosuperuser', $1::name)
union all select format('alter database %I allow_connections true connection limit -1',
  datname) from pg_database where datconnlimit <> -2 and (datname <> 'template0' or datallowconn)
  and (not datallowconn or datconnlimit >= 0)
