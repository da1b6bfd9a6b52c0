-- Chooses the tables and views to read when the follower's schema is compared with the source's.
-- pg_dump holds their locks until it exits, so it gets only those whose definitions have changed,
-- on either side, since they were last found equal.

create temp table our_versions (oid oid, name text primary key, version text, schema_xmin int8,
                                sequences text[], needs oid[]);
create temp table their_versions (like our_versions including indexes, unique (oid));

-- The schemas that have got another name, owner or privileges since the last comparison.
create temp table changed_schemas (schema_xmin int8 primary key);

-- contended: how often the comparison has given way for a table, by its OID on the source.
create procedure pg_temp.choose_tables(contended jsonb, too_often int, snapshot txid_snapshot)
language sql as $$
    -- Locking a table also locks its children.
    with recursive links (child, parent) as (
        select name, jsonb_array_elements_text(shape->'parents') from pg_temp.their_tables),
    changed (name) as (
        select name from pg_temp.their_versions t left join pg_temp.our_versions o using (name)
        where (pg_temp.entry(o.oid)->>'compared' = t.version || ' ' || o.version) is not true
        union select child from links join changed on parent = name),
    wanted (name) as (
        select name from pg_temp.their_versions
        where (oid || needs) && array(select key::oid from jsonb_each_text(contended)
                                      where value::int >= too_often)
        union select parent from links join wanted on child = name),
    judged as (
        select name, t.sequences, o.version, name in (table changed) as has_changed,
               name in (table wanted) as is_wanted
        from pg_temp.their_versions t left join pg_temp.our_versions o using (name))
    insert into pg_temp.left_out
    select name, sequences, has_changed, version from judged where is_wanted or not has_changed;

    -- XIDs are compared on a circle. Without an earlier snapshot, each schema may have changed.
    insert into pg_temp.changed_schemas
    select distinct schema_xmin from pg_temp.their_versions,
        txid_snapshot_xmin((pg_temp.entry(pg_temp.page('state'))->>'snapshot')::txid_snapshot) since
    where ((schema_xmin - since) & 4294967295 < txid_snapshot_xmax(snapshot) - since) is not false;

    -- A unique index that the source has dropped may no longer find a single row.
    select pg_temp.note(rel, '{"uniques": null}')
    from pg_temp.followed left join pg_temp.their_tables t on t.oid = (entry#>>'{shape, oid}')::oid
    where entry ? 'uniques' and (t.shape->'uniques' @> (entry->'uniques')) is not true;
$$;

-- The tables that were left out, but may differ. CASCADE may have dropped a part of one here.
create temp view uncompared as
select name, is_contended, case when is_contended then 'the source keeps locking it'
                                else 'a migration has affected it' end as why
from pg_temp.left_out l left join pg_temp.our_versions o using (name)
where is_contended or o.version is distinct from our_version;

-- After a comparison. pg_dump doesn't say which table an object belongs to, but it has its name.
-- A difference such as a missing foreign key may go away when its table has been copied.
create procedure pg_temp.note_compared() language sql as $$
    with unequal as materialized (
        select concat(rel, ' ', creation) as words from pg_temp.missing
        union all select concat(rel, ' ', creation) from pg_temp.surplus
        union all select name from pg_temp.misshapen)
    select pg_temp.note(o.oid, jsonb_build_object(
        'compared', case when not differs and name not in (select name from pg_temp.uncompared)
                         then t.version || ' ' || o.version end,
        'holds_up', nullif(differs and o.oid in (select rel from pg_temp.to_copy), false)))
    from pg_temp.our_versions o join pg_temp.their_versions t using (name),
        lateral (select exists (select from unequal where strpos(words, name) > 0)) d (differs)
$$;
