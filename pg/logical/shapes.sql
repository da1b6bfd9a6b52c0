-- The shape of each table: all that decides whether its changes can be applied to an older copy.
-- Renaming a table changes the xmin of its row type. `keys` is in the order of pg_temp.layout(),
-- and a table without keys has `uniques`.
select c.oid, c.name, jsonb_strip_nulls(jsonb_build_object(
    'oid', c.oid, 'name', c.name, 'kind', relkind, 'file', relfilenode, 'owner', relowner,
    'is_unlogged', relpersistence = 'u', 'is_of_extension', is_of_extension,
    'is_readable', is_readable and not row_security_active(c.oid),
    'naming', (select xmin from pg_type where oid = reltype),
    'published', (select r.oid from pg_publication_rel r join pg_publication p on p.oid = prpubid
                  where prrelid = c.oid and pubname = current_setting('pagefs.follower', true)),
    'partition_key', case when relkind = 'p' then pg_get_partkeydef(c.oid) end,
    'is_partition', relispartition, 'last_column', relnatts,
    'parents', (select jsonb_agg(inhparent::regclass order by inhseqno) from pg_inherits
                where inhrelid = c.oid),
    'keys', (select jsonb_agg(coalesce(k.oid, indexrelid)
                              order by indisreplident desc, indisprimary desc)
             from pg_index
             left join pg_constraint k on conrelid = c.oid and conindid = indexrelid
                 and contype in ('p', 'u')
             where indrelid = c.oid and (indisreplident or indisprimary) and indimmediate),
    'uniques', (select jsonb_object_agg(indexrelid::regclass, indexrelid) from pg_index
                where indrelid = c.oid and indisunique and indisvalid and indimmediate
                    and indexprs is null and indpred is null
                having not bool_or(indisreplident or indisprimary)),
    'columns', (select jsonb_agg(jsonb_build_object(
                    'number', attnum, 'name', attname, 'version', a.xmin, 'type_oid', atttypid,
                    'type', format_type(atttypid, atttypmod),
                    'collated', ' collate ' || nullif(attcollation, 0)::regcollation,
                    'generated', (select format('(%s) %s', pg_get_expr(adbin, adrelid),
                                                case attgenerated when 's' then 'stored' end)
                                  from pg_attrdef
                                  where attgenerated <> '' and (adrelid, adnum) = (c.oid, attnum)),
                    'missing', array_to_string(attmissingval, '')) order by attnum)
                from pg_attribute a where attrelid = c.oid and attnum > 0 and not attisdropped)
    )) as shape
from relations c where relkind in ('r', 'p')
