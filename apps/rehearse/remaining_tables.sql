-- Lists the tables that remain after the migration, as existing_tables.sql sees them, each with a
-- query that counts up to $1 of its rows. This takes no lock.
select oid,
  json_build_object('file', relfilenode::int8, 'deleted', pg_stat_get_tuples_deleted(oid),
    'updated', pg_stat_get_tuples_updated(oid),
    'dropped', array(select attnum from pg_attribute where attrelid = c.oid and attisdropped)),
  format('select count(*) from (select from only %s limit $1) t', oid::regclass)
from pg_class c
where oid >= 16384 and relkind in ('r', 'p', 'v', 'm', 'f')
