-- Helpers that all masks need, as temporary objects in a session of the database's role. That
-- session is opened before the mask runs.
set role none;
set standard_conforming_strings = on;
set jit = off;
set synchronous_commit = off; -- the server is shut down cleanly afterwards
set synchronize_seqscans = off;
select set_config(name, '0', false) from pg_settings where name = 'idle_session_timeout';

-- The application's tables and materialized views. A partition counts as part of its table.
create temp table mask_tables as
  select c.oid as id, format('%I.%I', nspname, relname) as name, relkind as kind,
    format(case relkind when 'p' then '%I.%I' else 'only %I.%I' end, nspname, relname) as own_rows,
    nspname, relname, pg_relation_size(c.oid) as bytes, false as is_referenced
  from pg_class c join pg_namespace n on n.oid = relnamespace
  where c.oid >= 16384 and relkind in ('r', 'p', 'm') and relpersistence <> 't'
  and not relispartition and (pg_has_role(relowner, 'usage') or not exists (select from pg_depend
    where (classid, objid, deptype) = (c.tableoid, c.oid, 'e')));
create index on mask_tables (id);
update mask_tables set bytes = total from (select pg_partition_root(oid), sum(pg_relation_size(oid))
  from pg_class where relispartition group by 1) p (root, total) where id = root;
update mask_tables set is_referenced = true where id in (
  select coalesce(pg_partition_root(confrelid), confrelid) from pg_constraint where contype = 'f');

-- Their columns, each with the type below its domains. Generated ones follow from the others.
create temp table mask_columns as
  with recursive typed as (
    select id, attnum, attname, format('%s.%I', name, attname) as name, atttypid as type,
      atttypmod as modifier, attnotnull as required
      from mask_tables join pg_attribute on attrelid = id
      where kind <> 'm' and attnum > 0 and not attisdropped and attgenerated = ''
    union all select id, attnum, attname, name, typbasetype, typtypmod, required or typnotnull
      from typed join pg_type t on t.oid = type and typtype = 'd')
  select id, attnum, attname, name, required, type, typname, typcategory as category,
    case when typname in ('varchar', 'bpchar') and modifier > 4 then modifier - 4 end as width,
    modifier
  from typed join pg_type t on t.oid = type and typtype <> 'd';
create index on mask_columns (id);
analyze mask_tables, mask_columns;

-- Each column of the tables that keep their rows, with its rule. A script has none.
create temp table mask_plan (like mask_columns, rule text, line int, expression text);
create index on mask_plan (id);
create index on mask_plan (name);

create temp table mask_warnings (what text, name text);

-- A subquery for a table's first n rows, and if it is large, for n more from all over it.
create function pg_temp.some_rows(t mask_tables, n int) returns text language sql stable as $$
  select format('((select * from %s limit %s)%s)', t.own_rows, n, case when t.bytes > 65536 then
    format(' union all (select * from %s tablesample system (%s) repeatable (0) '
      'order by hashtid(ctid) limit %s)', t.own_rows,
      least(100, 100.0 * n * 8192 / t.bytes), n) end)
$$;

-- Statements that reverse what was changed in the schema for a while.
create temp table mask_undo (place serial, statement text);

create procedure pg_temp.restore_schema() language plpgsql as $$
declare
  one text;
begin
  for one in select statement from mask_undo order by place loop
    execute one;
    commit;
  end loop;
  delete from mask_undo;
end $$;

-- Let the role see all rows of its tables, until restore_schema().
create procedure pg_temp.lift_policies() language plpgsql as $$
declare
  one regclass;
begin
  for one in select oid from pg_class where relforcerowsecurity
    and coalesce(pg_partition_root(oid), oid) in (select id from mask_tables)
  loop
    execute format('alter table only %s no force row level security', one);
    insert into mask_undo (statement)
      values (format('alter table only %s force row level security', one));
    commit;
  end loop;
end $$;

create function pg_temp.some_of(names text[]) returns text language sql as $$
  select array_to_string(names[:12], ', ') ||
    case when cardinality(names) > 12 then format(' and %s more', cardinality(names) - 12) else ''
    end
$$;

create function pg_temp.warnings() returns text language sql as $$
  select left(string_agg(line, '; ' order by line), 950) from (
    select what || ': ' || pg_temp.some_of(array_agg(name order by name))
    from mask_warnings group by what) w (line)
$$;

-- The columns that a script's author hasn't seen.
create temp table mask_new_columns (id oid, attnum int2, name text);

-- Returns the columns that there are now.
create function pg_temp.compare_columns(known text) returns text language sql as $$
  insert into mask_new_columns select id, attnum, name from mask_columns where name in (
    select name from mask_columns where known <> ''
    except select json_array_elements_text(nullif(known, '')::json));
  select coalesce(json_agg(name), '[]')::text from mask_columns
$$;

-- Only a transaction that writes gets an id.
create function pg_temp.has_commits(after int8) returns bool language sql as $$
  select exists (select from generate_series(after + 1, txid_current() - 1) xid
    where txid_status(xid) = 'committed')
$$;

-- A view is refreshed as its owner, but without the settings that production's sessions make.
create procedure pg_temp.check_view(view_id regclass) language sql as $$
  insert into mask_warnings select 'materialized views that have lost all their rows', name
    from mask_tables where id = view_id and bytes > 0 and pg_relation_size(view_id) = 0;
  insert into mask_warnings
    with recursive sources (id, reader) as (
      select view_id::oid, 0::oid
      union select refobjid, c.relowner from sources join pg_class c on c.oid = id
        join pg_rewrite r on ev_class = id
        join pg_depend on (classid, objid, refclassid) = (r.tableoid, r.oid, c.tableoid))
    select 'materialized views from which row security may have hidden rows', name
    from mask_tables where id = view_id and exists (select from sources s
      join pg_class c on c.oid = s.id join pg_roles r on r.oid = reader
      where relrowsecurity and not rolbypassrls
      and (relforcerowsecurity or not pg_has_role(reader, relowner, 'usage')))
$$;

-- All are emptied first. Then one that reads another, even through a function, fails until that has
-- been refreshed, and so never gets its old rows.
create procedure pg_temp.refresh_views() language plpgsql as $$
declare
  waiting regclass[] := array(select oid from pg_class where relkind = 'm' and relispopulated
    order by oid);
  earlier regclass[];
  one regclass;
begin
  foreach one in array waiting loop
    execute format('refresh materialized view %s with no data', one);
    commit;
  end loop;
  while waiting <> '{}' loop
    earlier := waiting;
    foreach one in array earlier loop
      begin
        execute format('refresh materialized view %s', one);
        waiting := array_remove(waiting, one);
        call pg_temp.check_view(one);
      exception
        when object_not_in_prerequisite_state then null;
        when others then
          raise 'materialized view % can''t be refreshed, so have the mask empty it: %', one,
            sqlerrm;
      end;
      commit;
    end loop;
    if waiting = earlier then
      raise 'materialized views read one that has no data, so have the mask empty them: %',
        pg_temp.some_of(waiting::text[]);
    end if;
  end loop;
end $$;
