-- For each table and view: a version that changes with anything that pg_dump or parts.sql would
-- print about it; the xmin of its schema; its sequences; and the relations that pg_dump locks when
-- it reads this one, apart from its children. It takes no table's lock.
, tables as (select * from relations where relkind in ('r', 'p', 'v', 'm')),
parts (rel, class, object, version) as (
    select oid, 'pg_class'::regclass, oid,
           (name, relowner::regrole, relacl, reloptions, relpersistence, relrowsecurity,
            relforcerowsecurity, relreplident, relam, relispopulated, is_readable,
            is_of_extension, (select reloptions from pg_class where oid = t.reltoastrelid))::text
    from tables t
    union all
    select attrelid, null, null, (xmin, attacl)::text from pg_attribute
    where attrelid >= 16384 and attnum > 0
    union all
    select inhrelid, null, null, xmin::text from pg_inherits
    union all
    select adrelid, tableoid, oid, xmin::text from pg_attrdef
    union all
    select conrelid, tableoid, oid, xmin::text from pg_constraint
    union all
    select tgrelid, tableoid, oid, xmin::text from pg_trigger where not tgisinternal
    union all
    select ev_class, tableoid, oid, xmin::text from pg_rewrite
    union all
    select polrelid, tableoid, oid, (xmin, polroles::regrole[])::text from pg_policy
    union all
    select stxrelid, tableoid, oid, (xmin, stxowner::regrole)::text from pg_statistic_ext
    union all
    select indrelid, c.tableoid, c.oid, (i.xmin, relname, reloptions, array(
               select attstattarget from pg_attribute where attrelid = c.oid order by attnum))::text
    from pg_index i join pg_class c on c.oid = indexrelid where indrelid >= 16384
    union all
    select refobjid, c.tableoid, c.oid, (d.xmin, s.xmin, relname, relpersistence, relacl)::text
    from pg_sequence s join pg_class c on c.oid = seqrelid
    join pg_depend d on (classid, objid, refclassid) = (c.tableoid, c.oid, c.tableoid)),
own_parts as (select * from parts where rel in (select oid from tables)),
facts (rel, fact) as (
    select rel, concat(object, ' ', version) from own_parts
    union all
    select rel, d.xmin::text
    from own_parts join pg_description d on (classoid, objoid) = (class, object)
    union all
    -- A definition has the names of what it uses.
    select rel, refobjid::text || (pg_identify_object(refclassid, refobjid, refobjsubid)).identity
    from own_parts join pg_depend on (classid, objid) = (class, object)
    where refobjid >= 16384 and refobjid <> rel and deptype in ('n', 'P'))
select t.oid, name, version, n.xmin::text::int8 as schema_xmin,
       array(select objid::regclass::text from pg_depend join pg_sequence on seqrelid = objid
             where (classid, refclassid, refobjid) = (t.class, t.class, t.oid)) as sequences,
       array(select inhparent from pg_inherits where inhrelid = t.oid
             union
             select refobjid from pg_rewrite r
             join pg_depend on (classid, objid, refclassid) = (r.tableoid, r.oid, t.class)
             where ev_class = t.oid) as needs
from (select *, 'pg_class'::regclass::oid as class from tables) t
join pg_namespace n on n.oid = relnamespace
join (select rel, sum(hashtextextended(fact, 0))::text as version from facts group by rel) v
    on rel = t.oid
