-- Runs on the baseline (the unmigrated copy), and generates a query that finds rows of table $1 for
-- application_trials.c to write again. The generated query reads the last $2 pages of the table, or
-- of a few partitions, preferably those in $3.
--
-- The generated query's parameters are the transactions that have recently inserted and updated
-- rows, and a limit. It returns JSON: for each row its origin, its values as text, and which values
-- may have come from a default. If history has no insertion, the most complete of the newest rows
-- is returned as 'typical'.
with columns as (
  select attnum, quote_ident(attname) as name,
    case
      when attidentity <> '' then 'true'
      when adbin is null then format('%I::text is null', attname)
      -- What now() or nextval() gave then can't be known.
      when expression ~ '^[^'']*\(|^(CURRENT_|LOCAL)' then format('%I is not null', attname)
      else format('%I::text is not distinct from (%s)::%s::text', attname, expression,
                  format_type(atttypid, atttypmod))
    end as is_default
  from pg_attribute left join pg_attrdef on adrelid = attrelid and adnum = attnum,
    pg_get_expr(adbin, adrelid) expression
  where attrelid = $1::oid and attnum > 0 and not attisdropped and attgenerated = ''),

leaves as (
  select format('select xmin, ctid, %s from only %s where ctid >= ''(%s,0)''',
    (select string_agg(name, ', ') from columns), oid::regclass,
    greatest(pg_relation_size(oid) / current_setting('block_size')::int - $2::int, 0)) as query
  from pg_class
  where oid = any ($1 || array(select relid::oid from pg_partition_tree($1)))
    and relkind = 'r' and pg_relation_size(oid) > 0
  order by oid = any ($3::oid[]) desc, oid desc
  limit 8)

select format($query$
  with stored as not materialized (select * from (%s) t where %s < 100000),
  recent as (
    select * from stored where xmin = any ($1::xid[] || $2::xid[])
    order by row_number() over (partition by xmin::text order by hashtext(ctid::text)),
      age(xmin)
    limit $3),
  newest as (
    select * from stored where not exists (select from recent where xmin = any ($1))
    order by age(xmin), ctid desc limit 100)
  select json_agg(json_build_object('texts', array[%s], 'defaults', array[%s], 'origin',
    case when ctid is null then 'typical' when xmin = any ($1) then 'inserted' else 'updated' end))
  from (table recent union all
    (select xmin, null::tid, %5$s from newest n
     order by %6$s, age(xmin), n.ctid desc limit 1)) t
  $query$,
  (select string_agg(query, ' union all ') from leaves),
  string_agg(format('coalesce(pg_column_size(%s)::int8, 0)', name), ' + '),
  string_agg(name || '::text', ', ' order by attnum),
  string_agg(is_default, ', ' order by attnum),
  string_agg(name, ', '),
  string_agg(format('num_nulls(%s)', name), ' + '))
from columns
having count(*) > 0 and exists (table leaves)
