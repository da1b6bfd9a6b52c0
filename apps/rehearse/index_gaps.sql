-- Lists indexes that the planner lacks, or has no statistics for, each with its enum
-- pfs_index_gap_kind, and whether the baseline (the unmigrated copy) has it. A new foreign key
-- stands for the index that it lacks, and has the table that it references in the last column. This
-- text is appended to counterparts.sql.
, old_indexes as (
  select * from json_to_recordset($1::json -> 'indexes') i(oid oid, relation oid, name text,
    is_valid bool, first_number int2, first_key text, is_partial bool)),

old_foreign_keys as (
  select * from json_to_recordset($1::json -> 'objects') o(relation oid, kind text, numbers int2[])
  where kind = 'foreign key')

select r.oid, 0, quote_ident(i.name), i.name, first_key, i.oid in (select oid from old_indexes),
  null
from indexes i join relation_pairs r on new_oid = i.relation
where not is_valid
union all
select r.oid, 1, quote_ident(o.name), o.name, first_key, true, null
from old_indexes o
  join relation_pairs r on r.oid = o.relation
  left join column_pairs c on c.relation = o.relation and c.number = first_number
where is_valid and new_oid is not null and (c.new_name is not null or first_number = 0)
  and o.oid not in (select oid from indexes)
  and not exists (select from indexes i where i.relation = new_oid and i.is_valid
    and (o.is_partial or not i.is_partial)
    and i.first_key = coalesce(quote_ident(c.new_name), o.first_key))
union all
select r.oid, 2, quote_ident(i.name), i.name, first_key, false, null
from indexes i join relation_pairs r on new_oid = i.relation
where is_valid and first_number > 0 and not is_replaced
  and not exists (select from old_columns c where c.relation = r.oid and c.number = first_number)
  and not exists (select from pg_stats
    where format('%I.%I', schemaname, tablename) = new_name and quote_ident(attname) = first_key)
union all
select r.oid, 3, quote_ident(conname), conname,
  (select string_agg(quote_ident(attname), ', ' order by attnum) from pg_attribute
   where attrelid = conrelid and attnum = any (conkey)),
  false, confrelid::regclass::text
from pg_constraint join relation_pairs r on new_oid = conrelid
where contype = 'f' and conparentid = 0
  and not exists (select from old_foreign_keys o where o.relation = r.oid and numbers = conkey)
  and not exists (select from indexes i
    where i.relation = new_oid and is_valid and not is_partial and first_number = any (conkey))
order by 1, 2, 3
