-- The ledger says, for each table of the follower, which table of the source it is and whether its
-- rows are complete. It must change in the same transactions as the tables, and must not show in
-- copies, dumps or diffs. So its entries are rows of pg_description that describe no object.
--
-- A table's entry has:
--   shape       the source's table as of the last comparison (shapes.sql)
--   stale       why its rows are incomplete; its changes are skipped until it is copied again
--   once        why the stream doesn't have its changes
--   recheck     it may have changed outside the stream: apply its changes, and also copy it again
--   misshapen   its columns differ from the source's, so it can't be copied
--   added       the columns that were added for the current window
--   uniques     the unique indexes by which its rows can be found, since the source still has them
--   compared    the versions of its definition on both servers, when they were last found equal
--   holds_up    a difference may go away when it is copied
--   failures    how many copies in a row have failed or given way
--   snapshot    of its last copy, which has the commits that are visible in it
--   until       no such commit is after this position
--   retry_at    the earliest time for another copy
--
-- A view's entry has only `compared`. The other entries are named in pg_temp.page().
create temp view ledger as
select objoid as rel, description::jsonb as entry, description from pg_description
where classoid = 'pg_replication_origin'::regclass and objsubid = -1;

create temp view followed as select l.*, rel::regclass::text as name
from pg_temp.ledger l join pg_class c on c.oid = rel;

create function pg_temp.page(name text) returns oid language sql immutable as $$
    select array_position(array[
        'state',     -- the phase, and the snapshot and fingerprint of the last comparison
        'gaps',      -- what differs from the source, apart from the rows of known tables
        'labels',    -- the source's enum labels, by their oids
        'wording',   -- how the follower prints definitions that the source prints otherwise
        'migration'  -- changes with the schema, which is how undo recognizes such a transaction
        ], name)::oid
$$;

create function pg_temp.entry(key oid) returns jsonb language sql stable as $$
    select coalesce((select entry from pg_temp.ledger where rel = key), '{}')
$$;

-- Add facts to an entry; null removes one.
create function pg_temp.note(key oid, facts jsonb) returns void language plpgsql as $$
declare
    before jsonb := pg_temp.entry(key);
    after jsonb := jsonb_strip_nulls(before || facts);
begin
    if after <> before then
        delete from pg_temp.ledger where rel = key;
        insert into pg_description values (key, 'pg_replication_origin'::regclass, -1, after);
    end if;
end $$;

create function pg_temp.mark_stale(rel oid, why text) returns void language sql as $$
    select pg_temp.note(rel, jsonb_build_object('stale', left(why, 200)))
    where not pg_temp.entry(rel) ? 'stale'
$$;

create temp view to_copy as
select *, coalesce((entry->>'retry_at')::timestamptz, now()) as retry_at,
       coalesce((entry->>'failures')::int, 0) < 3 as is_hopeful
from pg_temp.followed
where description ~ '"(stale|recheck)"' -- spares parsing the others
    and entry ?| '{stale, recheck}' and not entry ? 'misshapen'
    and entry->'shape' @> '{"kind": "r", "is_readable": true}';

-- The lines of pagefs.gaps (pg/policy/follower_gaps.h).
create temp view gaps as
with lines (kind, name, why) as (
    select '*', 'all tables', 'the source is being copied again'
    where pg_temp.entry(pg_temp.page('state'))->>'phase' in ('lost', 'copying')
    union all
    select case when entry ? 'stale' then 'r' when entry ? 'once' then 'o' else 'd' end, name,
           case when entry ? 'stale' and entry#>'{shape, is_readable}' = 'false'
                    then 'the role may not read it'
                else coalesce(entry->>'stale', 'copied once: ' || (entry->>'once'),
                              'it was truncated or rewritten') end
    from pg_temp.followed where entry ?| '{stale, once, recheck}' and entry#>>'{shape, kind}' = 'r'
    union all
    select gap->>0, gap->>1, gap->>2
    from jsonb_array_elements(pg_temp.entry(pg_temp.page('gaps'))->'all') gap)
select string_agg(format(E'%s\t%s\t%s\n', kind, translate(name, E'\t\n', '  '),
                         translate(why, E'\t\n', '  ')), ''
                  order by strpos('*rdo', kind), name ~ ' ', name)
from lines;

-- With a publication: the tables whose changes may not be in the stream. A stale one may have been
-- published only a moment ago, and the others that lack rows aren't here at all.
create temp view unpublished as
select coalesce(rel, 0) as rel, parts[1] as schema, parts[2] as name
from (select rel, name from pg_temp.followed
      where entry->'shape' @> '{"kind": "r", "is_unlogged": false}'
          and (entry ? 'stale' or not entry->'shape' ? 'published')
      union all
      select null, gap->>1
      from jsonb_array_elements(pg_temp.entry(pg_temp.page('gaps'))->'all') gap
      where gap->>0 = 'r') tables, parse_ident(tables.name) parts;

-- Take in the source's files, by its tables' OIDs. Returns whether that has opened a gap.
create function pg_temp.note_files(files jsonb) returns bool language sql as $$
    select coalesce(bool_or(not entry ?| '{stale, recheck}'), false)
    from (select entry, pg_temp.note(rel, jsonb_build_object(
              'recheck', true, 'shape', entry->'shape' || jsonb_build_object('file', file)))
          from pg_temp.followed, lateral (select files->(entry#>>'{shape, oid}')) theirs (file)
          where file <> entry#>'{shape, file}' offset 0) changed
$$;

-- Rows are written with this search path, since a function in a check or an index may need it.
create function pg_temp.applications_path() returns text language sql stable as $$
    select 'pg_catalog, ' || coalesce((
        select nullif(substr(setting, length('search_path=') + 1), '')
        from pg_db_role_setting join pg_database d on d.oid = setdatabase, unnest(setconfig) setting
        where setrole = 0 and datname = current_database() and setting ~ '^search_path='), 'public')
$$;

-- What applying a change needs to know about a table: a row for each column (change_sql.h).
create function pg_temp.layout(schema_name text, table_name text, applied numeric)
returns table (rel oid, name text, treatment text, snapshot text, is_full bool, column_name name,
               quoted text, type text, equals text, is_generated bool, is_identity bool,
               is_added bool)
language sql stable set search_path = '' as $$
    select c.oid, qualified,
           case when schema_name
               = any (string_to_array(current_setting('pagefs.excluded_schemas'), ','))
                    then 'skip'
                when c.oid is null then 'unknown'
                when relkind = 'p' then 'parent'
                when not entry ? 'shape' or entry ?| '{stale, once}' then 'skip'
                -- What these do is in the stream already, and would be done twice.
                when exists (select from pg_trigger
                             where tgrelid = c.oid and tgenabled in ('A', 'R'))
                    or exists (select from pg_rewrite
                               where ev_class = c.oid and ev_enabled in ('A', 'R'))
                    then 'fires'
                else 'apply' end,
           case when (entry->>'until')::numeric > applied then entry->>'snapshot' end,
           relreplident = 'f', attname, quote_ident(attname), format_type(atttypid, -1),
           (select format('operator(%s.%s)', oprnamespace::regnamespace, oprname)
            from unnest(indkey::int2[], indclass::oid[]) k (number, class)
            join pg_opclass oc on oc.oid = class
            join pg_amop on (amopfamily, amoplefttype, amoprighttype, amopstrategy)
                            = (opcfamily, opcintype, opcintype, 3)
            join pg_operator o on o.oid = amopopr where number = attnum limit 1),
           attgenerated <> '', attidentity = 'a', entry->'added' ? attname
    from format('%I.%I', schema_name, table_name) qualified
    left join pg_class c on c.oid = to_regclass(qualified)
    cross join pg_temp.entry(c.oid) entry
    left join lateral (select indkey, indclass from pg_index
                       where indrelid = c.oid and indimmediate and not indisexclusion
                           and (indisreplident or indisprimary
                                or indisunique and entry->'uniques' ? indexrelid::regclass::text)
                       order by indisreplident desc, indisprimary desc,
                           exists (select from pg_attribute a where a.attrelid = c.oid
                                   and a.attnum = any (indkey) and not attnotnull)
                       limit 1) key on true
    left join pg_attribute on attrelid = c.oid and attnum > 0 and not attisdropped
    order by attnum
$$;

-- Null if the sequence hasn't been called.
create function pg_temp.last_number(sequence regclass) returns int8 language plpgsql as $$
declare
    number int8;
begin
    execute format('select last_value from %s where is_called', sequence) into number;
    return number;
end $$;

-- Both arguments map names to [last_value, is_called]. A sequence gets the one that is further on,
-- so it goes back only after the rows that have used the earlier value are gone. Without `earlier`,
-- its own value takes that place.
create function pg_temp.set_sequences(latest jsonb, earlier jsonb) returns void language sql as $$
    select count(setval(seqrelid, least(greatest(number, seqmin), seqmax), is_called))
    from jsonb_each(latest) join pg_sequence on seqrelid = to_regclass(key),
        lateral (select (v->>0)::int8 as number, (v->>1)::bool as is_called
                 from unnest(array[value, coalesce(earlier->key,
                          jsonb_build_array(pg_temp.last_number(seqrelid), 1))]) v
                 where v->>0 is not null
                 order by (v->>0)::numeric * seqincrement desc, 2 desc limit 1) furthest
    where not is_called or pg_temp.last_number(seqrelid) is distinct from number
$$;

-- The replication origin says which of the source's commits is the last one here. But since Postgres
-- 16 it also advances when a stamped transaction aborts, as it does if its last row fails or
-- the agent is killed. So each stamp first sets a second origin, the witness: its high half is the
-- transaction's XID, and its low half that of the position before it.
create procedure pg_temp.settle_origin(name text) language plpgsql as $$
declare
    witness numeric;
    origin numeric;
    age numeric;
    newest numeric := txid_current();
    half constant numeric := 4294967296;
begin
    perform pg_replication_origin_create(n) from unnest(array[name, name || '_witness']) n
    where pg_replication_origin_oid(n) is null;
    -- This fails while the previous session is still at work.
    perform pg_replication_origin_session_setup(name);
    perform pg_replication_origin_session_reset();

    witness := pg_replication_origin_progress(name || '_witness', false) - '0/0';
    origin := pg_replication_origin_progress(name, false) - '0/0';
    age := mod(mod(newest, half) - div(witness, half) + half, half);
    -- After a crash during a checkpoint, the witness may be of a transaction that left no WAL.
    if witness > 0 and age < half / 2 and txid_status((newest - age)::int8) = 'aborted' then
        origin := origin - mod(origin - mod(witness, half) + half, half);
        perform pg_replication_origin_advance(name, concat(
            to_hex(div(origin, half)::int8), '/', to_hex(mod(origin, half)::int8))::pg_lsn);
    end if;
    perform pg_replication_origin_advance(name || '_witness', '0/0');
end $$;

-- Before a new slot is made. The source may have gone back in time, so its old snapshots mean
-- nothing.
create procedure pg_temp.forget_source() language sql as $$
    select pg_temp.note(pg_temp.page('state'), '{"phase": "lost", "until": null}');
    select pg_temp.note(rel, '{"stale": "it is being copied again", "until": null, "retry_at": null,
                               "failures": null, "compared": null}')
    from pg_temp.followed;
$$;
