-- Lists the tables and views that production's queries can access, except those with the oids in
-- $2. In the first run $2 is null, and all are listed. Later runs list new relations that have
-- taken a name whose key is in $3, or have become a partition of a known table. $4 selects the
-- tables to ignore.
--
-- $1 selects the tables to read. For each of them a query is generated that counts its rows and
-- values, and fetches the values that are stored out of line.
select c.oid, name, key, relkind, pg_total_relation_size(c.oid),
  case when relkind in ('r', 'm') and relispopulated and (name ~ $1 or pg_relation_size(c.oid) = 0)
    then (select format('select to_json(array[count(*)%s]) from only %s', string_agg(format(
        case when attlen = -1 and pg_relation_size(nullif(reltoastrelid, 0)) > 0
          then ', count(right(%I::text, 1))' else ', count(%I)' end, attname), '' order by attnum),
        name)
      from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped) end,
  relkind in ('r', 'm') and relispopulated,
  json_build_object('file', relfilenode::int8, 'deleted', pg_stat_get_tuples_deleted(c.oid),
    'updated', pg_stat_get_tuples_updated(c.oid),
    'dropped', array(select attnum from pg_attribute where attrelid = c.oid and attisdropped)),
  relname, quote_ident(pg_get_userbyid(relowner)),
  c.oid in (select partrelid from pg_partitioned_table where partdefid <> 0),
  c.oid in (select conrelid from pg_constraint where contype = 'x'), relpersistence = 'u'
from pg_class c join pg_namespace n on n.oid = relnamespace
  left join (select inhrelid, inhparent from pg_inherits where inhseqno = 1) i(child, parent)
    on child = c.oid,
  format('%I.%I', nspname, relname) name, encode(textsend(name), 'hex') key
where c.oid >= 16384 and relkind in ('r', 'p', 'v', 'm', 'f') and relpersistence <> 't'
  and nspname <> 'information_schema'
  and (name ~ $4) is not true and c.oid not in (select unnest($2::oid[]))
  and ($2 is null or parent in (select unnest($2)) or key in (select unnest($3::text[])))
order by c.oid
