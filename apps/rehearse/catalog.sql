-- Describes a database's schema. This text is the beginning of a query on the baseline
-- (comparison.h), which returns the description as JSON, and of each query that compares the
-- migrated copy with the baseline (counterparts.sql).
with relations as (
  select c.oid, format('%I.%I', nspname, relname) as name, relname::text as bare_name,
    relkind::text as kind, relispartition as is_partition
  from pg_class c join pg_namespace n on n.oid = relnamespace
  where c.oid >= 16384 and relkind in ('r', 'p', 'v', 'm', 'f') and relpersistence <> 't'
    and nspname <> 'information_schema'
    and c.oid not in (select objid from pg_depend
                      where classid = 'pg_class'::regclass and deptype = 'e')),

columns as (
  select attrelid as relation, attnum as number, attname::text as name,
    format_type(atttypid, atttypmod) as type,
    coalesce(nullif(typbasetype, 0), atttypid)::regtype::text as base_type,
    coalesce(attnum = any (conkey), false) as is_key
  from pg_attribute
    join relations r on r.oid = attrelid
    join pg_type t on t.oid = atttypid
    left join pg_constraint on conrelid = attrelid and contype = 'p'
  where attnum > 0 and not attisdropped),

indexes as (
  select i.oid, indrelid as relation, relname::text as name, indisvalid as is_valid,
    indkey[0] as first_number, pg_get_indexdef(i.oid, 1, false) as first_key,
    -- An index that leaves out only NULLs still finds each value.
    coalesce(pg_get_expr(indpred, indrelid)
      <> format('(%s IS NOT NULL)', pg_get_indexdef(i.oid, 1, false)), false) as is_partial
  from pg_index join pg_class i on i.oid = indexrelid
  where indrelid in (select oid from relations)),

functions as (
  select oid, proname, proacl from pg_proc
  where oid >= 16384
    and oid not in (select objid from pg_depend
                    where classid = 'pg_proc'::regclass and deptype in ('e', 'i'))),

-- What can disappear. `id` survives a rename, and `definition` survives being made again.
-- `numbers` are the columns that it uses. The relation of a function is 0.
objects(relation, kind, name, id, definition, numbers, referenced) as (
  -- A key is described by its index, so a unique index can stand in for a unique constraint.
  select indrelid,
    case when indisprimary then 'primary key' when indisunique then 'unique index' else 'index' end,
    relname::text, 'index ' || indexrelid,
    concat(indisprimary, indisunique, substring(pg_get_indexdef(indexrelid) from ' USING .*')),
    array_remove(string_to_array(indkey::text, ' ')::int2[], 0::int2) || array(
      select refobjsubid::int2 from pg_depend
      where classid = 'pg_class'::regclass and objid = indexrelid and refobjsubid > 0),
    0::oid
  from pg_index join pg_class i on i.oid = indexrelid
  where indisvalid and indrelid >= 16384
union all
  select conrelid, case contype when 'f' then 'foreign key' else 'constraint' end, conname,
    'constraint ' || oid, replace(pg_get_constraintdef(oid), ' NOT VALID', ''), conkey, confrelid
  from pg_constraint where contype in ('c', 'f') and conrelid >= 16384
union all
  -- One that is left disabled is as good as gone.
  select tgrelid, 'enabled trigger', tgname, 'trigger ' || oid, 'trigger ' || tgname, null, 0
  from pg_trigger where not tgisinternal and tgenabled in ('O', 'A')
union all
  select polrelid, 'policy', polname, 'policy ' || oid, 'policy ' || polname, null, 0 from pg_policy
union all
  select stxrelid, 'statistics object', stxname, 'statistics ' || oid,
    substring(pg_get_statisticsobjdef(oid) from ' ON .*'),
    string_to_array(stxkeys::text, ' ')::int2[], 0
  from pg_statistic_ext
union all
  select distinct r.oid, 'statistics', c.name, 'analysis ' || number, 'analysis ' || c.name,
    array[number], 0
  from pg_stats s
    join relations r on r.name = format('%I.%I', schemaname, tablename)
    join columns c on c.relation = r.oid and c.name = s.attname
union all
  select attrelid, kind, attname, kind || attnum, kind || attname, array[attnum], 0
  from pg_attribute,
    lateral (values ('default', atthasdef or attidentity <> ''),
                    ('NOT NULL', attnotnull)) p(kind, has)
  where attrelid >= 16384 and attnum > 0 and not attisdropped and has
union all
  select oid, 'privilege', coalesce(pg_get_userbyid(nullif(grantee, 0)), 'public'), null,
    concat_ws(' ', privilege_type, grantee, attname), numbers, 0
  from (select oid, relowner, relacl, null::name, null::int2[] from pg_class
        union all
        select attrelid, 0, attacl, attname, array[attnum] from pg_attribute
        where attacl is not null and not attisdropped) c(oid, owner, acl, attname, numbers),
    aclexplode(acl)
  where oid >= 16384 and grantee <> owner
union all
  select ev_class, 'rule', rulename, 'rule ' || oid, 'rule ' || rulename, null, 0
  from pg_rewrite where rulename <> '_RETURN'
union all
  select oid, 'property', 'logged', null, 'logged', null, 0
  from pg_class where oid >= 16384 and relkind in ('r', 'p') and relpersistence = 'p'
union all
  -- CREATE OR REPLACE VIEW resets the options that it doesn't repeat, such as security_invoker.
  select oid, case relkind when 'v' then 'property' else 'option' end,
    name, null, 'option ' || name, null, 0
  from pg_class,
    unnest(reloptions || case when relrowsecurity then 'row_level_security' end
                      || case when relreplident in ('f', 'i') then 'replica_identity' end) option,
    split_part(option, '=', 1) name
  where oid >= 16384 and option is not null
union all
  select prrelid, 'publication', pubname, null, 'publication ' || pubname, null, 0
  from pg_publication_rel join pg_publication p on p.oid = prpubid
union all
  -- Callers know a function only by its name, so it has no id.
  select 0, 'function', proname, null, oid::regprocedure::text, null, 0 from functions
union all
  select 0, 'function privileges', proname, null, proname || proacl::text, null, 0
  from functions where proacl is not null)
