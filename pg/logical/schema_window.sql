-- A *window* is the source's commits between two snapshots with different schemas. It isn't known
-- which of them changed the schema, so their rows may have the old shape or the new one.
-- pg_temp.open_window() prepares the follower for both, and marks the ambiguous tables as stale, so
-- that they are copied again.

create temp table failures (statement text, message text);

-- Run a statement that changes the schema. One that fails may work later, or stays a difference.
create function pg_temp.attempt(statement text) returns bool language plpgsql strict as $$
begin
    execute statement;
    perform pg_temp.note(pg_temp.page('migration'), jsonb_build_object('xid', txid_current()));
    return true;
exception
    when insufficient_resources or io_error then raise;
    when others then
        insert into pg_temp.failures values (statement, sqlerrm);
        return false;
end $$;

-- Why the rows that were right for one shape of a table may be wrong for the next; or null.
create function pg_temp.rewriting(old jsonb, new jsonb) returns text language sql immutable as $$
    select case
        when old->'is_unlogged' <> new->'is_unlogged' then 'it was unlogged'
        when old->'file' <> new->'file' and bool_or(o.version is distinct from n.version)
            then 'a migration has rewritten it'
        when bool_or(o.type_oid <> n.type_oid and
                     not array[o.type_oid, n.type_oid] <@ '{text, varchar}'::regtype[]::oid[])
            then 'a column has another type' end
    from pg_temp.columns(new) n left join pg_temp.columns(old) o using (number)
$$;

-- Why the changes in a window can't be matched to the rows of a table; or null.
create function pg_temp.ambiguity(old jsonb, new jsonb) returns text language sql immutable as $$
    select case
        when old->'name' <> new->'name' then 'it was renamed'
        -- A new owner changes the row type, too, and would hide a rename that was taken back.
        when old->'naming' <> new->'naming' and old->'owner' <> new->'owner'
            then 'it has another owner'
        when old->'naming' <> new->'naming' then 'it was renamed'
        when new ? 'published' and old->'published' is distinct from new->'published'
            then 'it wasn''t published'
        when old ? 'keys' and (new->'keys' @> (old#>'{keys, 0}')) is not true
            then 'its key was replaced'
        when bool_or(o.name <> n.name) then 'a column was renamed'
        when count(*) - count(o.number)
            between 1 and (new->>'last_column')::int - (old->>'last_column')::int - 1
            then 'a column was added and dropped'
        when bool_or(o.generated is distinct from n.generated) then 'a generated column has changed'
        end
    from pg_temp.columns(new) n left join pg_temp.columns(old) o using (number)
$$;

-- Give a table its new shape in the ledger. Its old rows must have got the source's value in each
-- new column. A new file may hide rows that were loaded while the table was unlogged.
create function pg_temp.accept_shape(rel oid, old jsonb, new jsonb) returns void language sql as $$
    select pg_temp.mark_stale(rel, 'a new column has other values')
    from pg_temp.columns(new) n left join pg_attribute on attrelid = rel and attname = n.name
    where number not in (select number from pg_temp.columns(old))
        and (attnum is null or missing is distinct from array_to_string(attmissingval, ''));
    select pg_temp.note(rel, '{"recheck": true}') where old->'file' <> new->'file';
    select pg_temp.note(rel, jsonb_build_object('shape', new));
$$;

-- Views that use the column are in the way. They are created again later.
create function pg_temp.retype(rel regclass, column_name text, type text, collated text)
returns bool language plpgsql as $$
declare
    statement text := format('alter table %s alter %I type %s%s', rel, column_name, type, collated);
begin
    perform pg_temp.attempt(format('drop %s view if exists %s cascade',
                                   case relkind when 'm' then 'materialized' end,
                                       ev_class::regclass))
    from pg_attribute
    join pg_depend on (refclassid, refobjid, refobjsubid) = ('pg_class'::regclass, attrelid, attnum)
    join pg_rewrite r on classid = 'pg_rewrite'::regclass and objid = r.oid
    join pg_class c on c.oid = ev_class
    where attrelid = rel and attname = column_name;
    if pg_temp.attempt(statement) then
        return true;
    end if;
    perform pg_temp.attempt(format('alter table %s alter %I drop default', rel, column_name));
    return pg_temp.attempt(format('%s using %I::text::%s', statement, column_name, type));
end $$;

-- Add and rename enum labels. A label that has passed to another value makes all rows ambiguous.
create procedure pg_temp.update_labels() language plpgsql as $$
declare
    known jsonb := pg_temp.entry(pg_temp.page('labels'));
    l record;
begin
    for l in select *, known->>oid::text as old,
                    lead(label) over (partition by type order by place) as next
             from pg_temp.their_labels order by type, place desc loop
        continue when l.old = l.label;
        if l.old is null then
            perform pg_temp.attempt(format('alter type %s add value if not exists %L %s', l.type,
                                           l.label, 'before ' || quote_literal(l.next)));
        elsif exists (select from pg_temp.their_labels where type = l.type and label = l.old) then
            perform pg_temp.attempt(format('drop type %s cascade', l.type));
        else
            perform pg_temp.attempt(format('alter type %s rename value %L to %L', l.type, l.old,
                                           l.label));
        end if;
    end loop;
    perform pg_temp.note(pg_temp.page('labels'), jsonb_object_agg(oid, label))
    from pg_temp.their_labels;
end $$;

-- The tables whose shapes have changed. `new` is null for those that were dropped.
create temp view reshaped as
select rel, f.name, entry->'shape' as old, shape as new, entry ? 'stale' as is_stale
from pg_temp.followed f left join pg_temp.their_tables t on t.oid = (entry#>>'{shape, oid}')::oid
where entry->'shape' is distinct from shape;

create procedure pg_temp.mark_ambiguous() language sql as $$
    select pg_temp.mark_stale(rel, why), pg_temp.note(rel, '{"retry_at": null}')
    from pg_temp.reshaped r, lateral (select case
        when new is null then (select 'it was replaced' from pg_temp.their_tables
                               where name = r.name)
        else coalesce(pg_temp.rewriting(old, new), pg_temp.ambiguity(old, new), (
            select min('a column was replaced'::text)
            from pg_temp.columns(new) n join pg_attribute on attrelid = rel and attname = n.name
            where number not in (select number from pg_temp.columns(old)))) end) reason (why)
    where why is not null;
$$;

-- A window has a change of a table with this name. If schemas were renamed and have got their names
-- back, that was another table of the same name, and no shape shows it. Returns the tables that may
-- have got or missed such a change, and aren't stale yet.
create function pg_temp.namesakes(schema_name text, table_name text) returns setof oid
language sql as $$
    with candidates as (
        select c.oid, entry, nspname = schema_name as is_named,
               schema_xmin in (table pg_temp.changed_schemas) as schema_has_changed
        from pg_class c join pg_namespace n on n.oid = relnamespace
        cross join pg_temp.entry(c.oid) entry
        join pg_temp.their_versions v on v.oid = (entry#>>'{shape, oid}')::oid
        where relname = table_name::name)
    select oid from candidates
    where schema_has_changed and not entry ? 'stale'
        and exists (select from candidates where schema_has_changed and not is_named)
        and not exists (select from candidates where is_named and not schema_has_changed)
$$;

-- Add and widen columns. Until the window ends, a new column's default is the value that the
-- source's old rows have got, since a row that arrives without the column is such a row.
create procedure pg_temp.widen(rel regclass, old jsonb, new jsonb) language plpgsql as $$
declare
    root regclass := coalesce(pg_partition_root(rel), rel);
    c record;
begin
    perform pg_temp.note(rel, jsonb_build_object(
        'added', coalesce(pg_temp.entry(rel)->'added', '[]') || jsonb_agg(name)))
    from pg_temp.columns(new) where number > (old->>'last_column')::int having count(*) > 0;
    for c in select n.*, o.number is null as is_new, attnum
             from pg_temp.columns(new) n left join pg_temp.columns(old) o using (number)
             left join pg_attribute on attrelid = rel and attname = n.name
             where n.type is distinct from format_type(atttypid, atttypmod) order by number loop
        if c.is_new and c.attnum is null then
            perform pg_temp.attempt(format('alter table %s add %I %s%s default %L', root, c.name,
                                           c.type, c.collated, c.missing));
        elsif not pg_temp.retype(root, c.name, c.type, c.collated) then
            perform pg_temp.mark_stale(rel, 'a column has another type');
        end if;
    end loop;
end $$;

create procedure pg_temp.open_window() language plpgsql as $$
declare
    r record;
begin
    call pg_temp.update_labels();
    for r in select creation from pg_temp.missing
             where kind in ('ROLE', 'SCHEMA', 'EXTENSION', 'COLLATION', 'TYPE', 'DOMAIN')
             order by stage, place loop
        perform pg_temp.attempt(r.creation);
    end loop;
    -- Emptying the materialized views has them refreshed after a new copy.
    perform pg_temp.attempt(removal) from pg_temp.our_objects
    where kind = 'CONTENTS' and pg_temp.entry(pg_temp.page('state')) ? 'phase';
    commit; -- new labels can't be used before
    for r in select removal from pg_temp.surplus
             where kind in ('CHECK', 'NOT NULL')
                 and rel in (select name from pg_temp.their_tables) loop
        perform pg_temp.attempt(r.removal);
        commit;
    end loop;
    for r in select * from pg_temp.reshaped where new->>'kind' = 'r' and not is_stale
             order by new ? 'parents', rel loop
        call pg_temp.widen(r.rel, r.old, r.new);
        perform pg_temp.accept_shape(r.rel, r.old, r.new);
        commit;
    end loop;
end $$;

-- --- statements that the event trigger has put into the stream (ddl_trigger.sql) ---

-- Take on the statement's role and search path, and return it; null if it can't be replayed.
create function pg_temp.begin_replay(ddl jsonb) returns text language sql as $$
    select pg_temp.note(pg_temp.page('migration'), jsonb_build_object('xid', txid_current()));
    select set_config('search_path', ddl->>'path' || ', pg_temp', true),
           set_config('role', ddl->>'role', true);
    select regexp_replace(ddl->>'sql', '^(\s*(create|drop)\s+(unique\s+)?index\s+)concurrently\s',
                          '\1', 'i');
$$;

-- Returns the tables whose rows the statement may have left different from the source's.
create function pg_temp.end_replay(ddl jsonb) returns table (name text, why text)
language plpgsql as $$
declare
    t record;
begin
    for t in select rel, new, pg_temp.entry(rel)->'shape' as old
             from jsonb_array_elements(ddl->'shapes') new, to_regclass(new->>'name') rel
             where rel is not null loop
        if t.old is null and ddl->>'tag' = 'CREATE TABLE' then
            perform pg_temp.note(t.rel, jsonb_build_object('shape', t.new));
        elsif t.old->'oid' = t.new->'oid' then
            perform pg_temp.mark_stale(t.rel, pg_temp.rewriting(t.old, t.new));
            perform pg_temp.accept_shape(t.rel, t.old, t.new);
        end if;
        perform pg_temp.mark_stale(t.rel, 'it is unlogged') where t.new->'is_unlogged' = 'true';
        return query select f.name, entry->>'stale' from pg_temp.followed f
                     where rel = t.rel and entry ? 'stale';
    end loop;
end $$;
