-- The source's relations whose changes aren't in the stream. Each row has a name for people, a
-- query, and for a table or view its columns. Sequences are read a few at a time, since each needs
-- a lock. This is appended to scope.sql.
, unpublished as (
    select r.oid from relations r, pg_publication p
    where pubname = current_setting('pagefs.follower')
        and not exists (select from pg_publication_rel where (prpubid, prrelid) = (p.oid, r.oid)))
select name, format('select %s from only %s', columns, name), 'rows', columns
from relations r,
    lateral (select string_agg(quote_ident(attname), ', ' order by attnum) from pg_attribute
             where attrelid = r.oid and attnum > 0 and not attisdropped and attgenerated = '')
        stored (columns)
where relkind = 'm' and relispopulated
    or relkind = 'r' and (relpersistence = 'u' or oid in (table unpublished))
union all
select concat('sequences (', min(name), ' to ' || nullif(max(name), min(name)), ')'),
       string_agg(format($$select %1$L::text, format('select setval(%%L, %%L, %%L)', %1$L::text,
                           last_value, is_called) from %1$s$$, name), ' union all '),
       'sequences', null
from (select name, row_number() over (order by name) / 50 as batch from relations
      where relkind = 'S') numbered
group by batch
