-- A statement that refreshes each materialized view; $1 is appended to it.
select 'refresh materialized view ' || oid::regclass || $1::text
  from pg_catalog.pg_class where relkind = 'm' and relispopulated order by oid
