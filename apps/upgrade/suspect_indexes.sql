-- Lists the *suspect* indexes of a database: those whose contents depend on a function, on an
-- extension's operator class, or on a collation. It also lists the tables that are partitioned by
-- ranges of text, and the partitions whose rows are chosen by an expression.
-- The columns are those of `enum column` in stale_indexes.c.
--
-- $1 is the version of the database's default collation, or ''. If $2 is true, the other versions
-- are those that the catalog has recorded, and otherwise those of this server's libraries.
with
indexes as (
    select i.*, amname, concat(indexprs, indpred) as nodes
    from pg_index i join pg_class c on c.oid = indexrelid join pg_am a on a.oid = relam
    where relkind = 'i' and relpersistence <> 't' and indisvalid and indexrelid >= 16384),
-- 16384 is the first OID that initdb doesn't use.
keys as (
    select indexrelid as id, amname, opcfamily, opcintype,
           pg_get_indexdef(indexrelid, n::int, false) as expression,
           c.oid >= 16384 as is_of_extension,
           t.oid >= 16384 and typtype not in ('d', 'e') as has_own_type
    from indexes, unnest(indclass) with ordinality k (class, n)
    join pg_opclass c on c.oid = class, pg_attribute a join pg_type t on t.oid = atttypid
    where attrelid = indexrelid and attnum = n),
-- What an extension's operator class stores, as far as SQL can compute it.
stored_values (id, expression) as (
    select id, format('%s(%s)', amproc, expression) from keys
    join pg_amproc on amprocfamily = opcfamily and amproclefttype = opcintype and amprocnum = 1
    where is_of_extension and amname = 'hash'
    union all
    select id, format('%s.show_trgm(%s)', opfnamespace::regnamespace, expression) from keys
    join pg_opfamily f on f.oid = opcfamily where opfname in ('gin_trgm_ops', 'gist_trgm_ops')),
-- The collation 100 is the database's default, by which jsonb sorts its strings.
used_collations (id, collation_id) as (
    select indexrelid, unnest(indcollation) from indexes
    union select indexrelid, m[1]::oid from indexes, regexp_matches(nodes, ':inputcollid (\d+)', 'g') m
    union select id, 100 from keys where amname = 'btree' and opcintype = 'jsonb'::regtype
    union select partrelid, unnest(partcollation) from pg_partitioned_table where partstrat = 'r'),
collation_versions (id, versions) as (
    select id, coalesce(string_agg(c.collname || '=' ||
               case when c.oid = 100 then nullif($1, '') when $2 then collversion
                    else pg_collation_actual_version(c.oid) end || E'\n', ''), '')
    from used_collations join pg_collation c on c.oid = collation_id
    where collname not in ('C', 'POSIX') group by id),
traits (id, has_own_order, stored) as (
    select id, bool_or(amname = 'btree' and (is_of_extension or has_own_type)), min(stored)
    from keys
    left join (select id, string_agg(expression, ', ' order by expression) as stored
               from stored_values group by id) s using (id)
    group by id),
tables (oid, name, schema, owner, forces_row_security, file) as not materialized (
    select oid, oid::regclass::text, relnamespace::regnamespace::text, relowner::regrole::text,
           relforcerowsecurity,
           -- A copy of a running server has no unlogged rows, so the rehearsal hasn't seen any.
           case when relpersistence = 'p' and current_setting('block_size') = '8192'
                    and current_setting('segment_size') = '1GB'
               then substring(pg_relation_filepath(oid) from '\d+/\d+$') end
    from pg_class where relkind in ('r', 'm')),
-- The only list of known changes, for what can't be checked: ltree's GiST signatures fold case by
-- the database's collation since Postgres 18.2.
listed (id) as (
    select id from keys join pg_opfamily f on f.oid = opcfamily, pg_database d
    where opfname in ('gist_ltree_ops', 'gist__ltree_ops') and datname = current_database()
        and current_setting('server_version_num')::int / 10000 in (18, 19)
        and (to_jsonb(d)->>'datlocprovider' <> 'c' or pg_encoding_max_length(encoding) > 1))
select indexrelid, indexrelid::regclass::text, pg_relation_filenode(indexrelid), amname::text,
       coalesce(versions, ''), has_own_order or amname = 'btree' and versions is not null,
       has_own_order, indexrelid in (table listed),
       case when nodes <> '' or stored is not null then
           concat_ws(', ', 'ctid', pg_get_expr(indexprs, indrelid), stored) end,
       coalesce(pg_get_expr(indpred, indrelid), 'true'),
       t.name, schema, owner, forces_row_security, file
from indexes join traits on id = indexrelid left join collation_versions using (id)
join tables t on t.oid = indrelid
where nodes <> '' or stored is not null or has_own_order or versions is not null
    or indexrelid in (table listed)
union all
select partrelid, partrelid::regclass::text, 0, '', versions, false, false, false,
       null, null, null, null, null, null, null
from pg_partitioned_table join collation_versions on id = partrelid
union all
-- Such a partition is checked like a partial index: the same rows must satisfy its constraint.
select t.oid, t.name, pg_relation_filenode(t.oid), '', '', false, false, false, 'ctid',
       coalesce(pg_get_partition_constraintdef(t.oid), 'true'),
       t.name, schema, owner, forces_row_security, file
from tables t
where t.oid in (select relid from pg_partitioned_table, pg_partition_tree(partrelid)
                where partexprs is not null and isleaf)
order by 2
