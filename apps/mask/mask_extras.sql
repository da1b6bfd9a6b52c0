-- Lists the *extras*: what a client can read besides the application's tables, and may hold secrets
-- or personal data. Each is emptied unless the mask keeps it (mask_directives.sql). This runs as a
-- superuser, and returns:
--
--     name        as a directive has it
--     reader      a query for its texts. The role runs it, and so learns only what it may read.
--     statement   empties it, and runs no code of the cluster's
--     setting     if the configuration files have it: its name, and the value that overrides them

-- The lines between these two are pagefs' own (fs/postgres/role_block.h).
with role_block as (
  select lower(name) as name from pg_file_settings where seqno
    between (select min(seqno) from pg_file_settings where name = 'pagefs.role')
    and (select max(seqno) from pg_file_settings where name = 'pagefs.role_end')),

given (name, value, is_in_file) as (
  (select distinct on (lower(name)) lower(name), setting, true from pg_file_settings
    where lower(name) not in (table role_block) order by lower(name), seqno desc)
  union all select lower(split_part(item, '=', 1)), substr(item, strpos(item, '=') + 1), false
    from pg_db_role_setting left join pg_database d on d.oid = setdatabase, unnest(setconfig) item
    where setdatabase = 0 or datname = current_database()),

-- Custom settings. A switch, a number such as 0.25, and a module's number hold no secret. Every
-- copy has lost the shell commands and connection strings among Postgres' own settings.
settings as (
  select g.name, bool_or(is_in_file) as is_in_file, coalesce(min(boot_val), '') as empty
  from given g left join pg_settings s on lower(s.name) = g.name
  where g.name ~ '\.' and g.name !~ '^pagefs\.' and coalesce(vartype, 'string') = 'string'
    and value !~* '^(on|off|true|false|\d?(\.\d\d?)?)$' and value is distinct from boot_val
  group by g.name),

-- These two options are what turns a copy's servers and file_fdw off.
servers as (
  select oid, srvname, srvoptions,
    array(select o from unnest(srvoptions) o where o ^@ 'service=pagefs:') as own,
    array(select ftrelid from pg_foreign_table
      where ftserver = s.oid and ftoptions is distinct from '{filename=/dev/null}') as tables
  from pg_foreign_server s),

-- An extension says which rows of a table are the user's, as it does for pg_dump. The tables of
-- other owners belong to the role, and need rules.
extension_tables as materialized (
  select c.oid, relhastriggers, relhasrules, format('only %s %s', c.oid::regclass,
    extcondition[array_position(extconfig, c.oid)]) as user_rows
  from pg_class c join pg_authid r on r.oid = relowner
  join pg_depend on (classid, objid, deptype) = (c.tableoid, c.oid, 'e')
  join pg_extension e on e.oid = refobjid
  where relkind = 'r' and rolsuper and pg_relation_size(c.oid) > 0),

-- Those that initdb and extensions haven't written.
comments (local, shared) as (values (
  $$pg_description d where objsubid >= 0 and classoid <> 'pg_extension'::regclass
    and (objoid >= 16384 or classoid = 'pg_largeobject'::regclass
      or objoid = to_regnamespace('public') and classoid = 'pg_namespace'::regclass)
    and description <> 'standard public schema'
    and not exists (select from pg_depend
      where (classid, objid, deptype) = (classoid, objoid, 'e'))$$,
  $$pg_shdescription where classoid <> 'pg_database'::regclass or description not in (
    'default administrative connection database', 'unmodifiable empty database',
    'default template for new databases')$$))

select 'setting ' || name,
  format($$select current_setting(%1$L, true) union select substr(item, strpos(item, '=') + 1)
    from pg_db_role_setting, unnest(setconfig) item where lower(item) ^@ (%1$L || '=')$$, name),
  format($$update pg_db_role_setting set setconfig = array(select case
    when lower(item) ^@ %1$L then %1$L || %2$L else item end from unnest(setconfig) item)$$,
    name || '=', empty),
  case when is_in_file then name end, empty
  from settings

union all select format('server %I', srvname),
  format('select o from pg_foreign_server, unnest(srvoptions) o where oid = %s and o <> all (%L)',
    oid, own),
  format($$update pg_foreign_server set srvoptions = nullif(%2$L::text[], '{}') where oid = %1$s;
    update pg_foreign_table set ftoptions = null where ftrelid = any (%3$L);
    update pg_attribute set attfdwoptions = null where attrelid = any (%3$L)$$, oid, own, tables),
  null, null
  from servers where not srvoptions <@ own or tables <> '{}'

union all select format('wrapper %I', fdwname),
  format('select unnest(fdwoptions) from pg_foreign_data_wrapper where oid = %s', oid),
  format('update pg_foreign_data_wrapper set fdwoptions = null where oid = %s', oid), null, null
  from pg_foreign_data_wrapper where fdwoptions is not null

-- Even a trigger that fires on replicas must not run: the role may own its function.
union all select 'table ' || oid::regclass,
  format('select t::text from (select * from %s limit 5) t', user_rows),
  format('update pg_class set relhastriggers = false, relhasrules = false where oid = %1$s; '
    'delete from %2$s; update pg_class set relhastriggers = %3$L, relhasrules = %4$L '
    'where oid = %1$s', oid, user_rows, relhastriggers, relhasrules), null, null
  from extension_tables
  where query_to_xml(format('select 1 from %s limit 1', user_rows), false, true, '')::text <> ''

union all select 'comments', reader, format('delete from %s; delete from %s', local, shared),
  null, null
  from comments,
    format('select description from %s union select description from %s', local, shared) reader
  where query_to_xml(format('select 1 from (%s) c limit 1', reader), false, true, '')::text <> ''

-- lo_unlink() would take a lock for each.
union all select 'large objects',
  $$select encode(lo_get(oid, 0, 40), 'escape') from pg_largeobject_metadata limit 5$$,
  $$delete from pg_largeobject; delete from pg_largeobject_metadata;
    delete from pg_description where classoid = 'pg_largeobject'::regclass;
    delete from pg_shdepend where classid = 'pg_largeobject'::regclass$$, null, null
  where exists (select from pg_largeobject_metadata)
