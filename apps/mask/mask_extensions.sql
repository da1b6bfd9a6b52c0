-- Statements that create this database's extensions in the new template1, so that test databases
-- have them. From a database other than template1, only extensions are included that need a
-- superuser or that other extensions require, and whose schema no migration would create. A new
-- extension has its default privileges, so an extension is left out if the original has revoked any
-- of them.
select case when v.schema is null then format('create schema if not exists %I; ', nspname) else ''
  end || format('create extension if not exists %I schema %I', extname, nspname) ||
  case when has_schema_privilege('public', n.oid, 'usage') then
    format('; grant usage on schema %I to public', nspname) else '' end
  from pg_extension e join pg_namespace n on n.oid = extnamespace
  join pg_available_extensions a on a.name = extname
  join pg_available_extension_versions v on (v.name, v.version) = (a.name, a.default_version)
  where e.oid >= 16384 and (current_database() = 'template1' or
    nspname in ('public', 'pg_catalog') and (v.superuser and not v.trusted or
    exists (select from pg_depend where classid = e.tableoid and refobjid = e.oid)))
  and not exists (select from pg_depend d join pg_proc p on (p.tableoid, p.oid) = (classid, objid)
    left join pg_init_privs i on (classoid, objoid) = (classid, objid)
    where refobjid = e.oid and deptype = 'e'
    and not proacl @> coalesce(initprivs, acldefault('f', proowner)))
  order by e.oid
