-- The tables and views of the database, by oid. $1 chooses those that are read. The query that is
-- made for each counts its rows and values, and fetches those that are stored out of line.
select c.oid, name, relkind in ('v', 'm'), relfilenode, pg_total_relation_size(c.oid),
  (select min(inhparent::int8) from pg_inherits where inhrelid = c.oid),
  case when name ~ $1 and relkind in ('r', 'm') and relispopulated then
    format('select to_json(array[count(*)%s]) from only %s', counts, name) end,
  relkind in ('r', 'm') and relispopulated
from pg_class c join pg_namespace n on n.oid = relnamespace,
  format('%I.%I', nspname, relname) name,
  lateral (select string_agg(format(
      case when attlen = -1 and pg_relation_size(nullif(reltoastrelid, 0)) > 0
        then ', count(right(%I::text, 1))' else ', count(%I)' end, attname), '' order by attnum)
    from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped) a(counts)
where c.oid >= 16384 and relkind in ('r', 'p', 'v', 'm', 'f') and relpersistence <> 't'
  and nspname <> 'information_schema'
order by c.oid
