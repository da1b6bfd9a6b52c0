-- Defines which objects are followed, as a prefix for other queries. For an extension, only the
-- rows of the tables that pg_dump would dump are followed.
with schemas as not materialized (
    select * from pg_namespace
    where nspname !~ '^(pg_|information_schema$|pagefs_follow_)'
        and nspname <> all (string_to_array(
            concat(current_setting('pagefs.excluded_schemas', true)), ','))),
of_extensions as not materialized (select classid, objid from pg_depend where deptype = 'e'),
relations as not materialized (
    select c.*, nspname, format('%I.%I', nspname, relname) as name,
           has_schema_privilege(n.oid, 'usage') and has_table_privilege(c.oid, 'select')
               as is_readable,
           m.objid is not null as is_of_extension
    from pg_class c join schemas n on n.oid = relnamespace
    left join of_extensions m on classid = 'pg_class'::regclass and objid = c.oid
    where relkind in ('r', 'p', 'v', 'm', 'f', 'S')
        and (m.objid is null or c.oid in (
            select unnest(extconfig) from pg_extension where extname <> all (string_to_array(
                concat(current_setting('pagefs.excluded_extensions', true)), ',')))))
