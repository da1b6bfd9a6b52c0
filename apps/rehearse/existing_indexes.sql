-- Generates queries that read the B-tree indexes of the tables that $1 selects.
select format('select count(*) from only %s where (%s) is not null and %s', name,
              pg_get_indexdef(indexrelid, 1, false),
              coalesce(pg_get_expr(indpred, indrelid), 'true'))
from pg_index join pg_class i on i.oid = indexrelid join pg_am m on m.oid = i.relam
  join pg_class t on t.oid = indrelid join pg_namespace n on n.oid = t.relnamespace,
  format('%I.%I', nspname, t.relname) name
where indexrelid >= 16384 and t.relkind in ('r', 'm') and t.relpersistence <> 't'
  and name ~ $1 and amname = 'btree' and indisvalid and pg_relation_size(indexrelid) > 16384
order by indexrelid
