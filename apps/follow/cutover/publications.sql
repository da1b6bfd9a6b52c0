-- The user's publications, in the form of other_definitions.sql. What Postgres 13 lacks is read
-- through to_jsonb() and pg_depend.
with members (publication, member) as (
    select prpubid, concat(
        'table only ', prrelid::regclass,
        (select ' (' || string_agg(quote_ident(attname), ', ' order by attname) || ')'
         from pg_attribute
         where attrelid = prrelid
             and attnum::text = any (regexp_split_to_array(to_jsonb(r)->>'prattrs', '\D+'))),
        (select ' where (' || (to_jsonb(t)->>'rowfilter') || ')' from pg_publication_tables t
         where to_jsonb(r)->>'prqual' is not null and t.pubname = p.pubname
             and format('%I.%I', schemaname, tablename) = prrelid::regclass::text))
    from pg_publication_rel r join pg_publication p on p.oid = prpubid
    union all
    select p.refobjid, 'tables in schema ' || n.refobjid::regnamespace
    from pg_depend p join pg_depend n using (classid, objid)
    where classid = to_regclass('pg_publication_namespace')
        and p.refclassid = 'pg_publication'::regclass and n.refclassid = 'pg_namespace'::regclass)
select format('the publication %I', pubname), concat(
    format('drop publication if exists %1$I; create publication %1$I %s with (publish = %L, '
           'publish_via_partition_root = %s%s);', pubname,
           case when puballtables then 'for all tables' end,
           concat_ws(',', case when pubinsert then 'insert' end,
                     case when pubupdate then 'update' end, case when pubdelete then 'delete' end,
                     case when pubtruncate then 'truncate' end),
           pubviaroot::text, case when to_jsonb(p)->>'pubgencols' = 's'
                                 then ', publish_generated_columns = stored' end),
    (select string_agg(format('alter publication %I add %s;', pubname, member), ''
                       order by member collate "C")
     from members where publication = p.oid),
    format('alter publication %1$I owner to %2$s; comment on publication %1$I is %3$L', pubname,
           pubowner::regrole, obj_description(oid, 'pg_publication')))
from pg_publication p where pubname !~ '^pagefs_follow_'
