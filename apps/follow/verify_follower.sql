-- For each of the source's tables: why it can't be compared, its file, and the query for its
-- checksum. That query sleeps about once for each MiB, to limit its speed to pagefs.rate.
select name,
       case when t.shape->'is_readable' = 'false' then 'the role may not read it' end,
       t.shape->>'file',
       format($sql$
           select count(*), sum(('x' || left(encode(sha256(bytes), 'hex'), 16))::bit(64)::int8),
                  pg_relation_filenode(%1$L)
           from (select textsend(row(%2$s)::text) as bytes from only %1$s offset 0) rows
           where random() * 2^20 >= length(bytes) + 24 or pg_sleep(
               greatest(length(bytes), 2^20) / current_setting('pagefs.rate')::float8) is not null
           $sql$, name, (select string_agg(quote_ident(c.name), ', ')
                         from pg_temp.columns(t.shape) c))
from pg_temp.their_tables t left join pg_temp.our_tables o using (name)
where t.shape @> '{"kind": "r", "is_unlogged": false}'
    and (o.oid is not null or t.shape->'is_readable' = 'false')
    and name not in (select name from pg_temp.misshapen)
order by name
