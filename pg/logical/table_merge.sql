-- Copying a table again. Only the rows that differ are replaced, so the history stays small, and
-- undo can still tell which rows were changed since a mistake.

create function pg_temp.stored_columns(rel oid) returns text language sql stable as $$
    select string_agg(quote_ident(attname), ', ' order by attnum) from pg_attribute
    where attrelid = rel and attnum > 0 and not attisdropped and attgenerated = ''
$$;

-- Returns the statements that lock the source's table and check that it is still the one in the
-- snapshot, that read it, that write it here, and that complete the copy.
create function pg_temp.begin_copy(rel regclass, out locking text, out reading text,
                                   out writing text, out ending text) language plpgsql as $$
declare
    columns text := pg_temp.stored_columns(rel);
    shape jsonb := pg_temp.entry(rel)->'shape';
    has_rows bool;
    active record;
begin
    -- Only these functions see the DDL that has committed since the snapshot.
    locking := format($sql$
        lock table only %1$s in access share mode;
        select pg_relation_filenode(%1$L) = %2$s and bool_and(
            (pg_identify_object_as_address('pg_class'::regclass, attrelid, attnum)).object_names[3]
            is not distinct from attname::text) is not false
        from pg_attribute where attrelid = %3$s and attnum > 0 and not attisdropped
        $sql$, rel, shape->>'file', shape->>'oid');
    reading := format('copy (select %s from only %s) to stdout', columns, rel);
    execute format('select exists (select from only %s)', rel) into has_rows;
    if has_rows then
        execute format('create temp table staged on commit drop as select %s from %s limit 0',
                       columns, rel);
        writing := 'copy pg_temp.staged from stdin';
        ending := format('call pg_temp.merge_staged(%L);', rel);
    else
        writing := format('copy %s %s from stdin', rel, '(' || columns || ')');
    end if;
    for active in select format('trigger %I', tgname) as name, tgenabled as mode from pg_trigger
                  where tgrelid = rel and tgenabled in ('A', 'R')
                  union all
                  select format('rule %I', rulename), ev_enabled from pg_rewrite
                  where ev_class = rel and ev_enabled in ('A', 'R') loop
        execute format('alter table %s disable %s', rel, active.name);
        ending := format('%s alter table %s enable %s %s;', ending, rel,
                         case active.mode when 'A' then 'always' else 'replica' end, active.name);
    end loop;
    ending := format('%s analyze %s', ending, rel);
end $$;

-- Equal rows are numbered, so that a table without a key keeps as many as the source has.
create procedure pg_temp.merge_staged(rel regclass) language plpgsql as $$
declare
    columns text := pg_temp.stored_columns(rel);
    numbered constant text := $sql$
        select id, hash, row_number() over (partition by hash) as n
        from (select ctid as id, sha256(convert_to(row(%s)::text, getdatabaseencoding())) as hash
              from only %s) hashed $sql$;
begin
    execute format($sql$
        create temp table unmatched on commit drop as
        select o.id as ours, t.id as theirs from (%s) o full join (%s) t using (hash, n)
        where o.id is null or t.id is null
        $sql$, format(numbered, columns, rel), format(numbered, columns, 'pg_temp.staged'));
    execute format('delete from only %s where ctid in (select ours from pg_temp.unmatched)', rel);
    execute format($sql$
        insert into %s %s overriding system value
        select * from pg_temp.staged where ctid in (select theirs from pg_temp.unmatched)
        $sql$, rel, '(' || columns || ')');
end $$;

-- A table that keeps going stale is copied for at most a twentieth of the time.
create procedure pg_temp.end_copy(rel oid, snapshot text, until numeric) language sql as $$
    select pg_temp.note(rel, jsonb_build_object(
        'stale', null, 'recheck', null, 'snapshot', snapshot, 'until', until,
        'retry_at', now() + 20 * (clock_timestamp() - now())))
$$;

-- After a copy that has failed or given way, the stream and the other tables get their turn.
create procedure pg_temp.postpone_copy(rel oid, spent interval, state text) language sql as $$
    select pg_temp.note(rel, jsonb_build_object('retry_at', now() + interval '3 s' + 4 * spent));
    select pg_temp.note(rel,
                        jsonb_build_object('stale', 'copying it has failed with SQLSTATE ' || state,
                                                'retry_at', now() + interval '1 min' + 20 * spent))
    where state <> '';
$$;

-- Drop the checks that a table's rows may violate: its own, inherited ones, and those of domains.
create function pg_temp.drop_unchecked(rel oid) returns bool language plpgsql as $$
begin
    perform from (
        select format('alter table %s drop constraint %I', conrelid::regclass, conname)
        from pg_constraint
        where contype = 'c' and not convalidated
            and conname in (select conname from pg_constraint where conrelid = rel)
        union all
        select format('alter domain %s drop constraint %I', contypid::regtype, conname)
        from pg_constraint
        where contypid <> 0 and not convalidated offset 0) checks (removal)
    where pg_temp.attempt(removal);
    if found then
        perform pg_temp.note(rel, '{"retry_at": null}');
    end if;
    return found;
end $$;
