-- Returns a snapshot and a fingerprint of the schema at that snapshot: a hash of all definitions, a
-- hash of the tables' files, and the version of the event triggers named $1. If the files' hash
-- differs from $2, the query also lists the files. It locks no table.
-- Changing a catalog's row changes its xmin, even if a later statement changes it back.
with temp_schemas as (select oid from pg_namespace where nspname ~ '^pg_(toast_)?temp_'),
relations as (select * from pg_class where oid >= 16384 and relpersistence <> 't'),
of_relations (rel, version) as (
    select attrelid, xmin from pg_attribute where attrelid >= 16384 and attnum > 0
    union all select adrelid, xmin from pg_attrdef
    union all select indexrelid, xmin from pg_index
    union all select inhrelid, xmin from pg_inherits
    union all select tgrelid, xmin from pg_trigger
    union all select ev_class, xmin from pg_rewrite
    union all select polrelid, xmin from pg_policy
    union all select seqrelid, xmin from pg_sequence
    union all select ftrelid, xmin from pg_foreign_table
    union all select prrelid, xmin from pg_publication_rel
    union all select objid, xmin from pg_depend
              where classid = 'pg_class'::regclass and objid in (select seqrelid from pg_sequence)),
in_schemas (schema, version) as (
    select oid, xmin from pg_namespace
    union all select typnamespace, xmin from pg_type where oid >= 16384
    union all select pronamespace, xmin from pg_proc where oid >= 16384
    union all select connamespace, xmin from pg_constraint where oid >= 16384
    union all select oprnamespace, xmin from pg_operator where oid >= 16384
    union all select opcnamespace, xmin from pg_opclass where oid >= 16384
    union all select collnamespace, xmin from pg_collation where oid >= 16384
    union all select stxnamespace, xmin from pg_statistic_ext),
versions (version) as (
    select version from of_relations where rel in (select oid from relations)
    union all select version from in_schemas where schema not in (table temp_schemas)
    union all select xmin from pg_description where objoid >= 16384
    union all select xmin from pg_enum
    union all select xmin from pg_cast
    union all select xmin from pg_extension
    union all select xmin from pg_event_trigger
    union all select xmin from pg_foreign_server
    union all select xmin from pg_ts_config_map
    union all select xmin from pg_ts_dict
    union all select xmin from pg_default_acl
    union all select xmin from pg_auth_members
    union all select xmin from pg_db_role_setting),
facts (fact) as (
    select version::text from versions
    union all select (oid, relname, relnamespace, relowner, relpersistence, relacl, reloptions,
                      relrowsecurity, relforcerowsecurity, relreplident, relispopulated)::text
              from relations
    union all select r::text from pg_roles r
    union all select m::text from pg_user_mappings m
    union all select (datdba, datacl, datconnlimit)::text from pg_database
              where datname = current_database()
    union all (select 'large objects' from pg_largeobject_metadata limit 1)),
files (hash) as (
    select coalesce(sum(hashoidextended(relfilenode, 0)), 0) from relations where relkind = 'r')
select txid_current_snapshot(),
       pg_current_wal_flush_lsn() - '0/0',
       (select sum(hashtextextended(fact, 0)) from facts),
       hash,
       (select string_agg(xmin::text, ' ' order by oid) from pg_event_trigger
        where starts_with(evtname, $1) and evtenabled = 'A' having count(*) = 2),
       pg_current_wal_insert_lsn() - '0/0',
       (extract(epoch from clock_timestamp()) * 1e6)::int8,
       case when hash::text <> $2 then (select coalesce(jsonb_object_agg(oid, relfilenode), '{}')
                                        from relations where relkind = 'r') end
from files
