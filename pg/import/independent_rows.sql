-- Whether a COPY into the table $1, which names $2 columns, has the same result whenever and in
-- whichever order its rows are loaded.
select not relhastriggers
    -- The default of a column that is left out may be a sequence. Postgres 11 has no attgenerated.
    and $2::numeric >= (
        select count(*) from pg_attribute a
        where attrelid = copied.oid and attnum > 0 and not attisdropped
            and coalesce(to_json(a) ->> 'attgenerated', '') = '')
    -- A function that isn't in C may read other rows, for a check, an index, a partition key or a
    -- generated column of any table.
    and not exists (
        select from pg_depend
            join pg_proc p on (p.tableoid, p.oid) = (refclassid, refobjid)
            join pg_language l on l.oid = prolang and lanname not in ('c', 'internal')
            left join pg_attrdef d on (d.tableoid, d.oid) = (classid, objid)
            left join pg_attribute a on (attrelid, attnum) = (adrelid, adnum)
        where refclassid = 'pg_proc'::regclass
            and (classid in ('pg_constraint'::regclass, 'pg_class'::regclass)
                or to_json(a) ->> 'attgenerated' <> ''))
    -- So may another table's trigger. pg_dump creates them later, except for those of extensions.
    and not exists (
        select from pg_trigger join pg_class c on c.oid = tgrelid
        where not exists (
            select from pg_depend where deptype = 'e' and (classid, objid) = (c.tableoid, c.oid)))
from pg_class copied
where oid = to_regclass($1)
