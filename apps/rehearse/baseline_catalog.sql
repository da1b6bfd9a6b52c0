-- Returns the catalog of the baseline (comparison.h) as JSON. This text is appended to catalog.sql.
-- Objects that a partition merely inherits from its parent are left out.
select json_build_object(
  'relations', (select coalesce(json_agg(r), '[]') from relations r),
  'columns', (select coalesce(json_agg(c), '[]') from columns c),
  'indexes', (select coalesce(json_agg(i), '[]') from indexes i),
  'objects', (select coalesce(json_agg(o), '[]')
    from objects o left join relations r on r.oid = relation
    where (is_partition is not true or o.kind not in ('default', 'NOT NULL', 'enabled trigger'))
      and coalesce(id, '') not in (
        select 'index ' || oid from pg_class where relispartition
        union all
        select 'constraint ' || oid from pg_constraint where conparentid <> 0 or not conislocal)))
