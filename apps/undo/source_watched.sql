-- Runs on a logical follower, and builds the argument of undo_watch(), which tells the undo on the
-- follower's source which keys are tracked (lost_keys.h). $1 is `pfs_lost_keys.tables`, and $2 is
-- `pfs_lost_keys.watched`. A table with a replication gap doesn't receive all changes.
select coalesce(jsonb_agg(jsonb_build_object(
    'source', t.key || ' ' || k.key,
    'name', name,
    'key', array(select attname from jsonb_array_elements_text(k.value) with ordinality u(number, i)
                 join pg_attribute on (attrelid, attnum) = (c.oid, number::int2) order by i))),
                     '[]')
from jsonb_each($1) t join pg_class c on c.oid = t.key::oid, jsonb_each(t.value) k,
    format('%s.%I', relnamespace::regnamespace, relname) name
where t.key in (select jsonb_array_elements_text($2)) and not exists (
    select from regexp_split_to_table(pg_read_file('pagefs.gaps', 0, 1 << 28, true), E'\n') line
    where split_part(line, E'\t', 2) = name)
