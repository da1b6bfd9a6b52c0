-- Lists the objects that the baseline (the unmigrated copy) has and the migrated copy lacks, and
-- for each whether a DROP with its name would explain the loss. If other tables can have an object
-- of the same name, that DROP must also contain one of the table's names. The last column says
-- whether the object's column is in an index. This text is appended to counterparts.sql.
, old_objects as (
  select row_number() over () as n, *
  from json_to_recordset($1::json -> 'objects') o(relation oid, kind text, name text, id text,
    definition text, numbers int2[], referenced oid)),

used_columns as (
  select n, bool_and(new_name is null) as are_gone, bool_or(is_replaced) as is_replaced
  from (select n, relation, unnest(numbers) as number from old_objects) o
    join column_pairs using (relation, number)
  group by n),

-- Whoever drops a table, or all columns of an index, means to drop that index, too.
expected as (
  select o.*, coalesce(r.new_oid, 0) as new_oid, r.bare_name as old_table,
    (select relname::text from pg_class where oid = r.new_oid) as new_table,
    coalesce(r.is_replaced or c.is_replaced or parent.is_replaced, false) as is_replaced
  from old_objects o
    left join relation_pairs r on r.oid = o.relation
    left join relation_pairs parent on parent.oid = referenced
    left join used_columns c using (n)
  where (r.new_oid is not null or o.relation = 0) and c.are_gone is not true)

select relation,
  case kind when 'default' then 'default of column' when 'NOT NULL' then 'NOT NULL of column'
    when 'privilege' then 'privilege of role'
    when 'function privileges' then 'access list of function'
    else kind end,
  quote_ident(name), name,
  kind not in ('statistics', 'NOT NULL', 'privilege', 'option', 'publication',
               'function privileges', 'property')
    and not (kind = 'default' and is_replaced),
  case when kind in ('constraint', 'foreign key', 'enabled trigger', 'policy', 'rule', 'default')
    then old_table end,
  new_table,
  (relation, numbers[1]) in (select relation, unnest(numbers) from old_objects where id ~ '^index')
from expected e
where not exists (select from objects o where o.relation = new_oid and o.definition = e.definition)
  -- One that has stayed with a replaced table or column is of no use.
  and not exists (select from objects o
    where o.relation = new_oid and o.id = e.id and not is_replaced)
  and not exists (select from objects o
    where o.relation = new_oid and o.kind = e.kind and o.name = e.name and not is_replaced)
  -- Only a statement that says so takes these from the same table or column.
  and (is_replaced or kind not in ('NOT NULL', 'privilege', 'option', 'publication'))
  and (kind <> 'function privileges' or name in (select proname from functions))
union
-- Tools drop a key and add it again to change something else about it.
select e.relation,
  case e.kind when 'foreign key' then 'ON DELETE action of foreign key'
    else 'uniqueness of index' end,
  quote_ident(e.name), e.name, false, null, null, false
from expected e join objects o on o.relation = new_oid
where not exists (select from objects k where k.relation = new_oid and k.definition = e.definition)
  and e.kind in ('foreign key', 'unique index')
  and case e.kind when 'unique index' then o.kind = 'index' and o.name = e.name
    else split_part(o.definition, ' REFERENCES', 1) = split_part(e.definition, ' REFERENCES', 1)
      and e.definition ~ 'ON DELETE (CASCADE|SET)' and o.definition !~ 'ON DELETE (CASCADE|SET)' end
union
select oid, 'relation', name, bare_name, true, null, null, false
from relation_pairs where new_oid is null and not is_partition
order by 1, 2, 3
