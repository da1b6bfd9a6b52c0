-- Pairs each table and column of the baseline (the unmigrated copy) with its *counterpart* on the
-- migrated copy. This text is appended to catalog.sql, and runs on the migrated copy. $1 is the
-- result of baseline_catalog.sql.
--
-- Production refers to a table or column by name. So the counterpart is the object that has the
-- name now, or else the original object under its new name. `is_replaced` is true if the
-- counterpart is a different object.
, old_relations as (
  select * from json_to_recordset($1::json -> 'relations')
    r(oid oid, name text, bare_name text, kind text, is_partition bool)),

old_columns as (
  select * from json_to_recordset($1::json -> 'columns')
    c(relation oid, number int2, name text, type text, base_type text, is_key bool)),

relation_pairs as (
  select o.*, n.oid as new_oid, n.name as new_name, n.kind as new_kind,
    n.oid <> o.oid as is_replaced
  from old_relations o
    left join relations same on same.oid = o.oid
    -- A view that stands in for a renamed table doesn't replace it.
    left join relations named
      on named.name = o.name and (named.kind <> 'v' or o.kind = 'v' or same.oid is null)
    left join relations n on n.oid = coalesce(named.oid, same.oid)),

column_pairs as (
  select o.*, n.name as new_name, n.type as new_type, n.base_type as new_base_type,
    r.is_replaced or n.number <> o.number as is_replaced
  from old_columns o
    join relation_pairs r on r.oid = o.relation
    left join columns named on named.relation = new_oid and named.name = o.name
    left join columns n on n.relation = new_oid
      and n.number = coalesce(named.number, case when not r.is_replaced then o.number end))
