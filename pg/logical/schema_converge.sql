-- Makes this database's schema equal to the source's, after the commits between two snapshots with
-- different schemas have been applied (schema_window.sql). The caller repeats these steps, and
-- reads our schema again whenever a step has changed it.
-- Invariant: a table that loses or gains values here is marked as stale in the ledger (ledger.sql),
-- or has no entry there yet.

-- Drop and rename tables, and rename columns, as the source's oids and column numbers say.
create procedure pg_temp.follow_names() language plpgsql as $$
declare
    r record;
begin
    for r in select * from pg_temp.reshaped order by new is not null, new ? 'parents', rel loop
        if r.new is null then
            perform pg_temp.attempt(format('drop table %s cascade', r.rel::regclass));
        elsif r.is_stale then
            perform pg_temp.attempt(format('alter table %s rename %I to %I', r.rel::regclass,
                                           o.name, n.name))
            from pg_temp.columns(r.old) o join pg_temp.columns(r.new) n using (number)
            where o.name <> n.name;
            perform pg_temp.attempt(format('alter table %s set schema %I', r.rel::regclass,
                                           name[1])),
                    pg_temp.attempt(format('alter table %s rename to %I', r.rel::regclass, name[2]))
            from parse_ident(r.new->>'name') name where r.new->>'name' <> r.name;
        end if;
        commit;
    end loop;
end $$;

-- Alter the columns that differ. If that has no effect, drop the tables: they are created anew.
create procedure pg_temp.alter_tables(may_alter bool) language plpgsql as $$
declare
    before jsonb := pg_temp.entry(pg_temp.page('migration'));
    r record;
    c record;
begin
    for r in select * from pg_temp.misshapen where may_alter order by ours ? 'parents', rel loop
        for c in select name, t.type, t.collated, t.generated, t.missing, o.type is null as is_new
                 from pg_temp.columns(r.theirs) t full join pg_temp.columns(r.ours) o using (name)
                 where (t.type, t.collated) is distinct from (o.type, o.collated)
                 order by t.number loop
            if c.type is null then
                perform pg_temp.attempt(format('alter table %s drop %I cascade', r.name, c.name));
            elsif c.is_new then
                perform pg_temp.attempt(format('alter table %s add %I %s%s %s', r.name,
                                               c.name, c.type,
                    c.collated, coalesce('generated always as ' || c.generated,
                                         format('default %L', c.missing))));
            else
                perform pg_temp.retype(r.rel, c.name, c.type, c.collated);
            end if;
        end loop;
        commit;
    end loop;
    if pg_temp.entry(pg_temp.page('migration')) = before then
        perform pg_temp.attempt(format('drop table %s cascade', name)) from pg_temp.misshapen;
    end if;
end $$;

-- ALTER TABLE can't rename an inherited constraint, nor one that has another name in a child.
create function pg_temp.name_not_null(rel regclass, column_name text, name text) returns void
language plpgsql as $$
begin
    update pg_constraint set conname = name from pg_attribute
    where (conrelid, conkey[1]) = (attrelid, attnum)
        and conrelid = rel and contype = 'n' and attname = column_name;
    if not found then
        raise 'the column allows nulls here';
    end if;
end $$;

-- An inherited check can be dropped only after those of the parents. The next pass adds them again.
create function pg_temp.drop_check(rel regclass, name text) returns void language plpgsql as $$
begin
    perform pg_temp.drop_check(inhparent, name) from pg_inherits
    where inhrelid = rel and exists (select from pg_constraint
                                     where conrelid = rel and conname = name and coninhcount > 0)
        and exists (select from pg_constraint where conrelid = inhparent and conname = name);
    execute format('alter table %s drop constraint if exists %I', rel, name);
end $$;

-- A partition's index can't be dropped alone, so it has to be renamed. That also renames its
-- constraint. The words of a definition are what precedes the name, the name, and the rest.
create procedure pg_temp.rename_partition_indexes() language sql as $$
    with indexes as materialized (
        select is_ours, o.name, words
        from (select true as is_ours, * from pg_temp.surplus
              union all
              select false, * from pg_temp.missing) o,
            regexp_match(definition,
                '^(CREATE (?:UNIQUE )?INDEX|[^;]* ADD CONSTRAINT) ((?:"[^"]*")+|\w+) ([^;]*)') words
        where kind in ('INDEX', 'CONSTRAINT'))
    select pg_temp.attempt(format('alter index %s rename to %s', c.oid::regclass, t.words[2]))
    from indexes o join indexes t on (o.words[1], o.words[3]) = (t.words[1], t.words[3])
        join pg_class c on quote_ident(relname) = o.words[2]
        join pg_namespace n on n.oid = relnamespace and starts_with(o.name, nspname || '.')
    where o.is_ours and not t.is_ours and o.words[2] <> t.words[2] and relispartition;
$$;

-- Drop what the source doesn't have, and create what is missing, up to a stage.
create procedure pg_temp.match_objects(last_stage int) language plpgsql as $$
declare
    replaced text[] := '{}';
    o record;
begin
    for o in select m.* from pg_temp.missing m join pg_temp.surplus using (kind, name)
             where kind in ('FUNCTION', 'PROCEDURE', 'VIEW') order by m.place loop
        if pg_temp.attempt(regexp_replace(o.creation, '^CREATE', 'CREATE OR REPLACE')) then
            update pg_temp.their_objects set was_created = true where place = o.place;
            replaced := replaced || o.name;
        end if;
    end loop;
    for o in select * from pg_temp.surplus where name <> all (replaced)
             order by stage desc, place desc loop
        perform pg_temp.attempt(o.removal);
        commit; -- locks are limited
    end loop;
    for o in select ctid, * from pg_temp.their_objects
             where place in (select place from pg_temp.missing) and stage <= last_stage
             order by stage, place loop
        if pg_temp.attempt(o.creation) then
            update pg_temp.their_objects set was_created = true where ctid = o.ctid;
        end if;
        commit;
    end loop;
end $$;

create procedure pg_temp.converge(last_stage int, may_alter bool) language plpgsql as $$
declare
    before jsonb := pg_temp.entry(pg_temp.page('migration'));
begin
    call pg_temp.alter_tables(may_alter);
    call pg_temp.rename_partition_indexes();
    if pg_temp.entry(pg_temp.page('migration')) = before then
        call pg_temp.match_objects(last_stage);
    end if;
end $$;

-- Bring the ledger up to date with our schema, which has just been read.
create procedure pg_temp.take_stock(needs_publication bool) language sql as $$
    -- What was just created from the source's definition is that, however it is printed here.
    select pg_temp.note(pg_temp.page('wording'),
                        jsonb_object_agg(md5(m.definition), md5(s.definition)))
    from pg_temp.missing m join pg_temp.surplus s using (kind, name)
    where m.was_created and kind !~ '^OWNER|PRIVILEGES|ACL|ROLE|REPLICA';
    update pg_temp.their_objects set was_created = false where was_created;

    delete from pg_temp.ledger
    where rel >= 16384 and not exists (select from pg_class where oid = rel);

    select pg_temp.mark_stale(rel, 'a column is missing') from pg_temp.misshapen
    where exists (select name from pg_temp.columns(theirs) except select name
                  from pg_temp.columns(ours));

    select pg_temp.note(o.oid, jsonb_build_object(
        'shape', t.shape, 'added', null, 'uniques', t.shape->'uniques',
        'misshapen', nullif(o.oid in (select rel from pg_temp.misshapen), false),
        'stale', case when t.shape->>'kind' = 'p' then null
                      when entry#>'{shape, oid}' = t.shape->'oid' then entry->>'stale'
                      else 'it is new' end,
        'once', case when t.shape->'is_unlogged' = 'true' then 'unlogged'
                     when needs_publication and not t.shape ? 'published'
                         then 'it can''t be published' end))
    from pg_temp.our_tables o join pg_temp.their_tables t using (name), pg_temp.entry(o.oid) entry;
$$;

-- Record what differs from the source, apart from the rows of the tables in the ledger.
create procedure pg_temp.note_gaps() language sql as $$
    with absent as (
        select name, shape from pg_temp.their_tables t
        where not exists (select from pg_temp.our_tables where name = t.name)),
    reasons as (
        select kind, name, left(max(message), 200) as message
        from pg_temp.failures join pg_temp.missing on creation = statement group by 1, 2),
    gaps (kind, name, why) as (
        select 'r', a.name, case when shape->'is_readable' = 'false' then 'the role may not read it'
                                 when a.name in (select name from pg_temp.uncompared)
                                     then 'the source keeps locking it'
                                 else coalesce(message, 'it is new') end
        from absent a left join reasons r on (r.kind, r.name) = ('TABLE', a.name)
        union all
        select 'd', label, coalesce(message, why)
        from pg_temp.differences d left join reasons using (kind, name)
        where not exists (select from absent where name = d.label)
        union all
        select 'd', name, why from pg_temp.uncompared where name not in (select name from absent)
        union all
        select 'o', 'the order of columns in ' || name, 'pg_dump can''t give it'
        from pg_temp.reordered
        union all
        select 'r', name, 'it isn''t copied yet' from pg_temp.our_tables
        where not pg_temp.entry(oid) ? 'shape'
        union all
        select gap->>0, gap->>1, gap->>2
        from jsonb_array_elements(current_setting('pagefs.unfollowed')::jsonb) gap)
    select pg_temp.note(pg_temp.page('gaps'),
                        jsonb_build_object('all', jsonb_agg(array[kind, name, why]))) from gaps;
$$;

create procedure pg_temp.close_window(definitions text, triggers text, snapshot text, until numeric)
language sql as $$
    call pg_temp.note_compared();
    -- A difference may go away when a package is installed here.
    select pg_temp.note(pg_temp.page('state'), jsonb_build_object(
        'phase', null, 'in_window', null, 'definitions', definitions, 'triggers', triggers,
        'snapshot', snapshot, 'until', until, 'retry_at', now() + case
            when exists (select from pg_temp.uncompared where not is_contended) then interval '0'
            when exists (select from pg_temp.uncompared) then '1 min'
            when exists (select from pg_temp.differences) then '15 min' end));
$$;
