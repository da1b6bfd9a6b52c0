-- Finds sequences that lag behind the values of their unique column. On the baseline (the
-- unmigrated copy), $1 is null. On the migrated copy, $1 is the JSON in the last column of the
-- baseline's result, and only sequences that now lag are listed.
with sources(sequence, relation, number) as (
  select objid, refobjid, refobjsubid from pg_depend -- of an identity column
  where classid = 'pg_class'::regclass and refclassid = classid and deptype = 'i'
union
  select refobjid, adrelid, adnum
  from pg_attrdef d join pg_depend on classid = d.tableoid and objid = d.oid
  where refclassid = 'pg_class'::regclass and pg_get_expr(adbin, adrelid) like 'nextval(%'),

readable as materialized (
  select relation, sequence, seqincrement, attname
  from sources
    join pg_sequence on seqrelid = sequence and seqincrement > 0 and not seqcycle
    join pg_class s on s.oid = sequence
    join pg_class t on t.oid = relation and not t.relispartition and t.relpersistence <> 't'
    join pg_attribute on attrelid = relation and attnum = number
  where atttypid in ('int2'::regtype, 'int4'::regtype, 'int8'::regtype)
    and (relation, number) in (select indrelid, indkey[0] from pg_index
                               where indisunique and indnkeyatts = 1 and indpred is null)
    and has_table_privilege(relation, 'select') and not row_security_active(relation)
    and has_table_privilege(sequence, 'select')
    and has_schema_privilege(t.relnamespace, 'usage')
    and has_schema_privilege(s.relnamespace, 'usage')),

-- query_to_xml() serves only to run a query that is made here.
measured as materialized (
  select relation, attname, relation::regclass || '.' || attname as name, seqincrement,
    substring(answer::text from '<top>(.*)</top>')::numeric as top,
    substring(answer::text from '<due>(.*)</due>')::numeric as due
  from readable, query_to_xml(format(
    'select (select max(%I) from %s) as top, last_value::numeric + is_called::int * %s as due
     from %s', attname, relation::regclass, seqincrement, sequence::regclass),
    false, true, '') answer)

select relation, relation::regclass, quote_ident(attname),
  case when row_number() over () = 1 then (select json_agg(m) from measured m) end
from measured new
  left join json_to_recordset($1::json) old(name text, top numeric, due numeric) using (name)
where $1 is null
  or (new.top >= new.due and (old.top >= old.due) is not true)
  -- Recovery has advanced the copy's sequence by up to 32 values, which production's still has.
  or (new.due = old.due and new.top > old.top and new.top >= new.due - 32 * seqincrement)
