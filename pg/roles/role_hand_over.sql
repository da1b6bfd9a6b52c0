-- In each database: give the role $1 what superusers own. The owner of an event trigger could
-- enable it again; 10 is the superuser that initdb has made.
select format('alter event trigger %I disable', evtname) from pg_event_trigger
  where evtenabled <> 'D' and not exists (select from pg_depend where
  classid = 'pg_proc'::regclass and objid = evtfoid and deptype = 'e')
union all select format('alter event trigger %I owner to %s', evtname, 10::regrole)
  from pg_event_trigger where evtowner <> 10

union all select format('update pg_user_mapping set umoptions = null where oid = %s', oid)
  from pg_user_mapping where umoptions is not null
union all select format('update pg_foreign_table set ftoptions = array[%L]
  where ftrelid = %s', 'filename=/dev/null', ftrelid) from pg_foreign_table
  join pg_foreign_server s on s.oid = ftserver
  join pg_foreign_data_wrapper w on w.oid = srvfdw
  where (select prosrc from pg_proc where oid = fdwhandler) = 'file_fdw_handler'

union all select format('alter default privileges for role %I %s grant %s on %s to %s',
  $1::text, 'in schema ' || nullif(defaclnamespace, 0)::regnamespace, a.privilege_type,
  case defaclobjtype when 'r' then 'tables' when 'S' then 'sequences' when 'f' then
  'routines' when 'T' then 'types' when 'n' then 'schemas' else 'large objects' end,
  case when a.grantee = 0 then 'public' else a.grantee::regrole::text end)
  from pg_default_acl, aclexplode(defaclacl) a where a.grantee <> defaclrole and
  defaclrole in (select oid from pg_authid where rolsuper)

-- The role gets the settings of the database's owner, but none that takes a superuser or that
-- would limit it.
union all select format('insert into pg_db_role_setting values (%s, %s, %L)', d.oid,
  to_regrole($1)::oid, items)
  from pg_database d, lateral (select array_agg(case when key = 'search_path' then
    replace(item, '"$user"', d.datdba::regrole::text) else item end) items from (
      select distinct on (key) key, item from (
        select item, setdatabase::int8 from pg_db_role_setting, unnest(setconfig) item
          where setrole = d.datdba and setdatabase in (0, d.oid)
        union all select 'search_path="$user", public', -1 from pg_namespace
          where nspname = pg_get_userbyid(d.datdba) and not exists (select from pg_db_role_setting
          where setdatabase = d.oid and setrole = 0)
      ) given (item, rank), split_part(item, '=', 1) key
      where coalesce((select context = 'user' from pg_settings where name = key), key like '%.%')
        and key !~ '_timeout$|_read_only$|^row_security$'
      order by key, rank desc) chosen) p
  where datname = current_database() and items is not null and not exists (select from
  pg_db_role_setting where setdatabase = d.oid and setrole = to_regrole($1))

-- A dump that is loaded into a new database has COMMENT ON EXTENSION, which takes the owner. The
-- extension's objects stay a superuser's.
union all select format('update pg_extension set extowner = %s where oid = %s',
  to_regrole($1)::oid, oid) from pg_extension where current_database() = 'template1'
  and oid >= 16384 and extowner in (select oid from pg_authid where rolsuper)

union all select format('alter database %I owner to %I', datname, $1::text) from pg_database
  where datname = current_database() and datname not in ('template0', 'template1')
  and datdba in (select oid from pg_authid where rolsuper)

union all select format('alter large object %s owner to %I', oid, $1::text)
  from pg_largeobject_metadata where lomowner in (select oid from pg_authid where rolsuper)

union all select format('alter %s %s owner to %I',
  case type when 'statistics object' then 'statistics' when 'aggregate' then 'routine'
  else type end, identity, $1::text) from (
  select tableoid, oid, nspowner, oid from pg_namespace n where nspname = 'public' or
    oid >= 16384 and not starts_with(nspname, 'pg_') and nspname <> 'information_schema' and
    -- An extension that prescribes its schema, as pg_cron does, trusts what it finds there.
    not exists (select from pg_extension where extnamespace = n.oid and
      case when not extrelocatable then not exists (select from pg_available_extension_versions v
      where v.name = extname and v.schema is null) end)
  union all select tableoid, oid, relowner, relnamespace from pg_class
    where oid >= 16384 and relkind in ('r', 'p', 'v', 'm', 'S', 'f')
    and relpersistence <> 't'
  union all select tableoid, oid, typowner, typnamespace from pg_type
    where oid >= 16384 and typtype in ('c', 'd', 'e', 'r')
  union all select tableoid, oid, proowner, pronamespace from pg_proc
    where oid >= 16384 and (prokind = 'a' or
    prolang in (select oid from pg_language where lanpltrusted))
  union all select tableoid, oid, collowner, collnamespace from pg_collation
    where oid >= 16384
  union all select tableoid, oid, oprowner, oprnamespace from pg_operator
    where oid >= 16384
  union all select tableoid, oid, stxowner, stxnamespace from pg_statistic_ext
    where oid >= 16384
  union all select tableoid, oid, cfgowner, cfgnamespace from pg_ts_config
    where oid >= 16384
  union all select tableoid, oid, dictowner, dictnamespace from pg_ts_dict
    where oid >= 16384
  union all select tableoid, oid, pubowner, 0 from pg_publication where not puballtables
  ) o (class, id, owner, space), pg_identify_object(class, id, 0)
  where space <> 11 and owner in (select oid from pg_authid where rolsuper)
  -- Not a part of an extension or of another object. A sequence goes with its column.
  and not exists (select from pg_depend where classid = class and objid = id and objsubid = 0
    and (deptype in ('e', 'i') or deptype = 'a' and refobjsubid > 0 and
    class = 'pg_class'::regclass))
