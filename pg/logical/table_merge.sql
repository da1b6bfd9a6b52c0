-- Merges a new copy of a source's table into the follower's table. Only the rows that differ are
-- replaced, so the history stays small, and undo can still tell which rows were changed since a
-- mistake.

create function pg_temp.stored_columns(rel oid) returns text language sql stable as $$
    select string_agg(quote_ident(attname), ', ' order by attnum) from pg_attribute
    where attrelid = rel and attnum > 0 and not attisdropped and attgenerated = ''
$$;

-- Turn off what would do a row's work twice, or refuse a row that the source has: a check may be
-- NOT VALID, or depend on the time. Returns the statements that turn it on again.
create function pg_temp.suspend_rules(rel regclass) returns text language plpgsql as $$
declare
    r record;
    resuming text := '';
begin
    for r in select format('alter table %s disable %s', rel, name) as off,
                    format('alter table %s enable %s %s', rel,
                           case mode when 'A' then 'always' else 'replica' end, name) as on_again
             from (select format('trigger %I', tgname), tgenabled from pg_trigger where tgrelid = rel
                   union all
                   select format('rule %I', rulename), ev_enabled from pg_rewrite
                   where ev_class = rel) active (name, mode)
             where mode in ('A', 'R')
             union all
             select format('alter domain %s drop constraint %I', contypid::regtype, conname),
                    format('alter domain %s add constraint %I %s', contypid::regtype, conname,
                           pg_get_constraintdef(oid))
             from pg_constraint where contypid <> 0 and not convalidated
             union all
             -- A check that is dropped can't be added again as valid.
             select format('update pg_class set relchecks = 0 where oid = %s', oid),
                    format('update pg_class set relchecks = %s where oid = %s', relchecks, oid)
             from pg_class where oid = rel and relchecks > 0 loop
        execute r.off;
        resuming := format('%s; %s', r.on_again, resuming);
    end loop;
    return resuming;
end $$;

-- Returns the statements that lock the source's table and check that it is still the one in the
-- snapshot, that read it, that write it here, and that complete the copy.
create function pg_temp.begin_copy(rel regclass, out locking text, out reading text,
                                   out writing text, out ending text) language plpgsql as $$
declare
    columns text := pg_temp.stored_columns(rel);
    shape jsonb := pg_temp.entry(rel)->'shape';
    has_rows bool;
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
    ending := format('%s set local search_path = %L; %s analyze %s', ending, '',
                     pg_temp.suspend_rules(rel), rel);
    perform set_config('search_path', pg_temp.applications_path(), true);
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
    select pg_temp.note(pg_temp.page('state'), jsonb_build_object('retry_at', now()))
    where pg_temp.entry(rel) ? 'holds_up';
    select pg_temp.note(rel, jsonb_build_object(
        'stale', null, 'recheck', null, 'failures', null, 'holds_up', null, 'snapshot', snapshot,
        'until', until, 'retry_at', now() + 20 * (clock_timestamp() - now())));
$$;

-- After a copy that has failed or given way, the stream and the other tables get their turn.
-- state: the SQLSTATE with which the follower has refused the rows; or ''.
create procedure pg_temp.postpone_copy(rel oid, spent interval, state text) language sql as $$
    select pg_temp.note(rel, jsonb_build_object(
        'failures', failures, 'retry_at', now() + failures * interval '3 s' + 4 * spent))
    from least(coalesce((pg_temp.entry(rel)->>'failures')::int, 0) + 1, 10) failures;
    select pg_temp.note(rel, jsonb_build_object(
        'stale', 'copying it has failed with SQLSTATE ' || state, 'failures', 10,
        'retry_at', now() + interval '1 min' + 20 * spent))
    where state <> '';
$$;
