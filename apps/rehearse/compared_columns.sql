-- Returns, for each column to compare, expressions for its value as text before and after the
-- migration. It covers the tables with the oids in $2, and the tables in which something was
-- replaced. A value that a change of type has preserved, such as 1 and 1.00, gives the same text.
-- This file is appended to counterparts.sql.
, canonical(base_type, expression) as (values
  ('numeric', $$regexp_replace(%I::text, '\.0+$|(\.\d*[1-9])0+$', '\1')$$),
  ('money', $$regexp_replace(%I::numeric::text, '\.0+$|(\.\d*[1-9])0+$', '\1')$$),
  ('date', '%I::timestamptz::text'),
  ('timestamp without time zone', '%I::timestamptz::text'))

select r.oid,
  case r.kind when 'r' then 'only ' else '' end || r.name,
  case new_kind when 'r' then 'only ' else '' end || r.new_name,
  quote_ident(c.name),
  is_key and has_key,
  case when type <> new_type then format('from %s to %s', type, new_type) end,
  format(case
    when new_base_type = 'jsonb' and c.base_type in ('json', 'text', 'character varying')
      then '%I::jsonb::text'
    when new_base_type = 'double precision' and c.base_type = 'real' then '%I::float8::text'
    else coalesce(old.expression, '%I::text') end, c.name),
  case when c.new_name is not null then format(coalesce(new.expression, '%I::text'), c.new_name)
    else 'null::text' end
from relation_pairs r
  join (select relation, bool_or(is_replaced), bool_and(new_name is not null) filter (where is_key)
        from column_pairs group by 1) t(oid, has_replaced, has_key) using (oid)
  join column_pairs c on c.relation = r.oid
  cross join lateral (select type <> new_type
    and not array[c.base_type, new_base_type] && '{text, character varying}') k(is_converted)
  left join canonical old on old.base_type = c.base_type and is_converted
  left join canonical new on new.base_type = new_base_type and is_converted
where r.kind in ('r', 'p') and not is_partition and new_oid is not null
  and (r.oid = any ($2::oid[]) or has_replaced)
  -- A dropped column is a loss. One that a table's replacement lacks is seen only here.
  and (c.new_name is not null or r.is_replaced)
order by r.oid, number
