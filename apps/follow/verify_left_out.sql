-- The data that a comparison leaves out: a name and the reason. This is appended to scope.sql.
select name, case when relkind = 'm' then 'it is a materialized view' else 'it is unlogged' end
from relations
where relkind = 'm' and relispopulated or relkind in ('r', 'S') and relpersistence = 'u'
union all
select 'sequence ' || name, 'the role may not read it' from relations
where relkind = 'S' and relpersistence <> 'u' and not is_readable
union all
select 'large objects', 'there are ' || count(*) from pg_largeobject_metadata having count(*) > 0
order by 1
