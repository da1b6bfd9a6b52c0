-- The source's tables, for the query that follows. `obstacle` says why one must not be published:
-- Postgres refuses UPDATE and DELETE on a published table whose rows it can't identify.
-- pagefs 0.4 has stored a hash of this result, so its columns and their values must stay the same.
with tables as (
    select c.oid, c.oid::regclass::text as name,
           (select array_agg((attname, format_type(atttypid, atttypmod), xmin) order by attnum)
            from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped)
               as columns,
           array(select inhparent::regclass from pg_inherits where inhrelid = c.oid order by 1)
               as parents,
           pg_partition_root(c.oid), relpartbound::text, indkey,
           case when relpersistence = 'u' then 'unlogged'
                when relreplident <> 'f' and i.indrelid is null then 'no key'
                when exists (select from pg_attribute where attrelid = c.oid and attgenerated <> ''
                             and (relreplident = 'f' or attnum = any (indkey)))
                    then 'generated column in its key'
                when not pg_has_role(relowner, 'usage') then 'another owner'
                -- What such a trigger does would be done twice. 1: for each row; 32: on TRUNCATE.
                when exists (select from pg_trigger where tgrelid = c.oid
                             and tgenabled in ('A', 'R') and tgtype & (1 | 32) <> 0)
                    then 'a trigger that fires on replicas'
           end as obstacle
    from pg_class c
    left join pg_index i on indrelid = c.oid and indisvalid and indimmediate
        and case relreplident when 'd' then indisprimary when 'i' then indisreplident end
    where relkind = 'r' and relpersistence <> 't' and c.oid >= 16384
        and not exists (select from pg_depend
                        where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e'))
