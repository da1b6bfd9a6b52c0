-- Defines the SQL routines that run on a logical follower during a cut-over, when it takes its
-- source's place. This is loaded after ledger.sql and table_merge.sql of pg/logical.

---- checks ----------------------------------------------------------------------------------------

-- The findings (cutover_impl.h) that need the follower. passwords: the user's, by role.
-- extensions: the source's versions, by name. their_xid: its next transaction id.
create function pg_temp.findings(is_final bool, passwords jsonb, reads_passwords bool,
                                 extensions jsonb, their_xid int8)
returns table (kind text, message text) language sql as $$
    -- Apart from the order of columns, gaps of the kind "o" are about to be closed.
    select case when gap[1] in ('d', 'o') then 'definitions' else 'data' end,
           format('%s (%s)', gap[2], gap[3])
    from pg_temp.gaps g (lines), unnest(string_to_array(lines, E'\n')) line,
        string_to_array(line, E'\t') gap
    where gap[1] <> 'o' and is_final or gap[1] = 'o' and gap[2] ~ '^the order of columns '
    union all
    select 'passwords', format('the role may not read the passwords of %s: give --passwords FILE',
                               string_agg(quote_ident(rolname), ', ' order by rolname))
    from pg_roles where rolcanlogin and not reads_passwords and not passwords ? rolname
    having count(*) > 0
    union all
    select 'passwords', format('the role %I, which --passwords names', name)
    from jsonb_object_keys(passwords) name where name not in (select rolname from pg_roles)
    union all
    select 'note', format('the extension %I has version %s here, and %s on the source', extname,
                          extversion, extensions->>extname)
    from pg_extension where extversion <> extensions->>extname
    union all
    -- A follower has an epoch of its own. Queues and audit logs store transaction ids.
    select 'definitions', format('room for transaction ids in %s.%I: they have 14 digits here, so '
                                 'make it a bigint', attrelid::regclass, attname)
    from pg_attrdef join pg_attribute on (attrelid, attnum) = (adrelid, adnum)
    where case when atttypid = 'int4'::regtype
               then pg_get_expr(adbin, adrelid) ~ '^\(?txid_current\(\)(\)::integer)?$' end
    union all
    select case when count(*) > 0 then 'definitions' else 'note' end,
           concat('the order of transaction ids: new ones are lower than the source''s',
                  ', which are stored in ' || string_agg(distinct name, ', '))
    from pg_temp.followed join pg_attribute on attrelid = rel
    where atttypid = any ('{xid8,pg_snapshot,txid_snapshot}'::regtype[])
    having their_xid > txid_snapshot_xmax(txid_current_snapshot())
$$;

-- Whether a setting can have this value here. The exception takes it back.
create function pg_temp.accepts(name text, value text) returns bool language plpgsql as $$
begin
    perform set_config(name, value, true);
    raise exception 'accepted';
exception
    when raise_exception then return true;
    when others then return false;
end $$;

-- Autovacuum analyzes no partitioned table, and no table for the sake of a new index or statistics
-- object.
create procedure pg_temp.complete_statistics() language plpgsql as $$
declare
    name text;
begin
    for name in
        select f.name from pg_temp.followed f
        where not exists (select from pg_statistic where starelid = rel)
            or exists (select from pg_index where indrelid = rel and indexprs is not null
                       and not exists (select from pg_statistic where starelid = indexrelid))
            or exists (select from pg_statistic_ext where stxrelid = rel)
    loop
        perform set_config('search_path', pg_temp.applications_path(), true);
        execute 'analyze ' || name;
        commit;
    end loop;
end $$;

---- rows ------------------------------------------------------------------------------------------

-- Empty a table or materialized view. Returns the COPY that fills it, and the statements that must
-- follow in this transaction. REFRESH would give a view other rows than the source's has, and may
-- take hours, so it counts as a table meanwhile.
create function pg_temp.begin_refill(rel regclass, columns text, out writing text, out ending text)
language plpgsql as $$
begin
    writing := format('copy %s %s from stdin', rel, '(' || nullif(columns, '') || ')');
    update pg_class set relkind = 'r' where oid = rel and relkind = 'm';
    if found then
        ending := format('update pg_class set relkind = ''m'' where oid = %s;', rel::oid);
        execute format('truncate %s', rel);
    else
        ending := pg_temp.suspend_rules(rel);
        execute format('delete from only %s', rel);
    end if;
    ending := format('%s analyze %s', ending, rel);
    perform set_config('search_path', pg_temp.applications_path(), true);
end $$;

---- large objects ---------------------------------------------------------------------------------

create temp table their_large_objects (id oid, length int8, hash bytea, statements text);
create temp table wanted_large_objects (like their_large_objects);

-- Remove those that differ from the source's, and create the missing ones, still empty.
-- query: large_objects.sql.
create procedure pg_temp.match_large_objects(query text) language plpgsql as $$
declare
    o record;
begin
    execute 'create temp table our_large_objects as ' || query;
    insert into pg_temp.wanted_large_objects
    table pg_temp.their_large_objects except table pg_temp.our_large_objects;
    for o in table pg_temp.our_large_objects except table pg_temp.their_large_objects loop
        perform lo_unlink(o.id);
        commit; -- locks are limited
    end loop;
    for o in table pg_temp.wanted_large_objects loop
        perform lo_create(o.id);
        execute o.statements;
        commit;
    end loop;
end $$;

-- The query with which the source sends their contents.
create temp view pieces_query as
select format('select id, start, lo_get(id, start, 1048576) '
              'from unnest(%L::oid[], %L::int8[]) wanted (id, length), '
              'generate_series(0, length - 1, 1048576) start', array_agg(id), array_agg(length))
from pg_temp.wanted_large_objects;

-- Rows that are copied into this table go straight into their large objects.
create temp table large_object_pieces (id oid, start int8, piece bytea);
create function pg_temp.put_piece() returns trigger language plpgsql as $$
begin
    perform lo_put(new.id, new.start, new.piece);
    return null;
end $$;
create trigger put before insert on pg_temp.large_object_pieces
for each row execute function pg_temp.put_piece();
alter table pg_temp.large_object_pieces enable always trigger put;

---- statements ------------------------------------------------------------------------------------

create temp table their_statements (name text, statement text);

-- Run those that the query, which has listed them on the source, doesn't list here. Returns a line
-- for each that it doesn't list afterwards either.
create function pg_temp.match_statements(query text) returns setof text language plpgsql as $$
declare
    lacking constant text := format('table pg_temp.their_statements except (%s)', query);
    reasons jsonb := '{}';
    s record;
begin
    for s in execute lacking loop
        begin
            execute s.statement;
        exception when others then
            reasons := reasons || jsonb_build_object(s.name, sqlerrm);
        end;
    end loop;
    for s in execute lacking loop
        return next format('%s (%s)', s.name, coalesce(reasons->>s.name, 'it differs here'));
    end loop;
end $$;

-- Set the user's passwords, and lift what has kept clients from writing to the source's database.
-- Returns warnings.
create function pg_temp.admit_clients(passwords jsonb) returns setof text language plpgsql as $$
declare
    r record;
begin
    set local password_encryption = 'scram-sha-256'; -- Postgres 13 defaults to MD5
    for r in select key, value from jsonb_each_text(passwords) join pg_roles on rolname = key loop
        execute format('alter role %I password %L', r.key, nullif(r.value, ''));
    end loop;
    execute format('alter database %I reset default_transaction_read_only', current_database());
    alter role all reset default_transaction_read_only;
    if (select datconnlimit = 0 from pg_database where datname = current_database()) then
        execute format('alter database %I connection limit -1', current_database());
    end if;
    -- If it has to follow again after all, it begins by comparing the schemas.
    perform pg_temp.note(pg_temp.page('state'), '{"definitions": null}');
    return query
        select format('as on the source, these roles have a password, but may not log in: %s',
                      string_agg(quote_ident(rolname), ', ' order by rolname))
        from pg_authid where rolpassword is not null and not rolcanlogin having count(*) > 0;
end $$;
