-- Applies a mask's rules. The session has session_replication_role = replica.

create function pg_temp.with_partitions(id oid) returns setof oid language sql as $$
  select id union select relid from pg_partition_tree(id)
$$;

-- Disable the triggers and rules that act even on a replica. Returns what enables them again.
create function pg_temp.disable_triggers(id oid) returns text language plpgsql as $$
declare
  undo text := '';
  one record;
begin
  for one in select * from (
    select tgrelid::regclass, format('trigger %I', tgname), tgenabled from pg_trigger
    union all select ev_class, format('rule %I', rulename), ev_enabled from pg_rewrite
    ) t (part, what, mode)
    where mode in ('A', 'R') and part = any (array(select pg_temp.with_partitions(id)))
  loop
    execute format('alter table only %s disable %s', one.part, one.what);
    undo := undo || format('alter table only %s enable %s %s;', one.part,
      case one.mode when 'A' then 'always' else 'replica' end, one.what);
  end loop;
  return undo;
end $$;

-- The tables that are yet to be masked.
create temp table mask_pending (id oid primary key);

-- Statements that give rewritten tables their former size. They can't run in a procedure.
create temp table mask_compaction (statement text);

-- Whether this transaction has read such a table, other than `own`. Its locks tell, even of reads
-- through views and functions.
create function pg_temp.has_read_pending(own oid) returns bool language sql as $$
  select exists (select from pg_locks join mask_pending
    on id = coalesce(pg_partition_root(relation), relation)
    where pid = pg_backend_pid() and id <> own)
$$;

-- Only a view's parse tree tells whether it uses a whole row, and Postgres doesn't promise that
-- format. If it doesn't show in a view that is known to use one, every view may.
create temp view mask_whole_row as select p::text from mask_pending p;

create function pg_temp.may_use_whole_rows(probe regclass) returns bool language sql as $$
  select bool_or(case when ev_class = probe then is_shown else not is_shown end)
  from pg_rewrite, lateral (select ev_action::text ~ ':varattno 0 ') tree (is_shown)
  where ev_class in (probe, 'pg_temp.mask_whole_row'::regclass)
$$;

-- Whether a query certainly reads only kept columns of the pending tables other than `own`. The
-- dependencies of a view tell, unless it uses whole rows, inheritance, views or functions with SQL.
create function pg_temp.reads_only_kept(own oid, query text) returns bool language plpgsql as $$
declare
  probe pg_rewrite;
  is_hidden bool;
  is_masked bool;
begin
  execute format('create temp view mask_probe as select from (%s) q', query);
  select * into probe from pg_rewrite where ev_class = to_regclass('pg_temp.mask_probe');
  with used as (
    select * from pg_depend
    where (classid, objid) = ('pg_rewrite'::regclass, probe.oid) and refobjid <> probe.ev_class
  ), tables as (
    select c.*, refobjsubid, coalesce(pg_partition_root(c.oid), c.oid) as id
    from used join pg_class c on (refclassid, refobjid) = (c.tableoid, c.oid)
  ), functions as (
    select refobjid as oid from used where refclassid = 'pg_proc'::regclass
    union select oprcode from used join pg_operator o
      on (refclassid, refobjid) = (o.tableoid, o.oid)
  )
  select pg_temp.may_use_whole_rows(probe.ev_class) or query ~* '_to_xml|ts_stat|ts_rewrite'
    or exists (select from tables where relkind = 'v' or relkind = 'r' and relhassubclass)
    or exists (select from functions join pg_proc using (oid) join pg_language l on l.oid = prolang
      where pronamespace <> pg_my_temp_schema() and (lanname, provolatile) <> ('c', 'i')),
    exists (select from tables t join mask_pending p on p.id = t.id and p.id <> own
      where not exists (select from mask_plan m where m.id = t.id)
      or not pg_temp.is_kept(t.oid, array[refobjsubid::int2]))
    into is_hidden, is_masked;
  drop view mask_probe;
  return not is_hidden and not is_masked;
end $$;

-- All rows are taken out and put in again. An UPDATE would fail if a new value of a unique column
-- equals an old one that is yet to be replaced. The table stays pending, and unchanged, if its
-- rules read values that are yet to be masked.
create procedure pg_temp.rewrite_table(t mask_tables) language plpgsql as $$
declare
  parts constant oid[] := array(select pg_temp.with_partitions(t.id));
  undo text;
  columns text;
  expressions text;
  query text;
begin
  -- In a rule for many schemas, a table's name means that of the same tenant.
  if exists (select from mask_matches where id = t.id) then
    perform set_config('search_path', concat_ws(', ', quote_ident(t.nspname),
      nullif(current_setting('search_path'), '')), true);
  end if;
  undo := pg_temp.disable_triggers(t.id);
  select string_agg(quote_ident(attname), ', ' order by attnum),
    string_agg(expression, ', ' order by attnum) into columns, expressions
    from mask_plan where id = t.id;
  if columns is not null then
    execute format('create temp table mask_rows as select %s from %s with no data', columns,
      t.own_rows);
    query := format('select %s from %s', expressions, t.own_rows);
    execute 'insert into mask_rows ' || query;
    if pg_temp.has_read_pending(t.id) and not pg_temp.reads_only_kept(t.id, query) then
      raise sqlstate 'PF001';
    end if;
    insert into mask_findings
      select 'accept', 'materialized view ' || m.name, 'a rule has read it before it was masked'
      from pg_locks join mask_tables m on m.id = relation
      where pid = pg_backend_pid() and m.kind = 'm' and mode = 'AccessShareLock';
  end if;
  if t.is_referenced then
    execute 'delete from ' || t.own_rows;
  else
    execute 'truncate ' || t.own_rows;
  end if;
  if columns is not null then
    execute format('insert into %s (%s) overriding system value table mask_rows', t.name, columns);
    drop table mask_rows;
  end if;
  -- A deferrable constraint is checked by a trigger, which hasn't fired.
  execute (select coalesce(string_agg(format('reindex index %s', conindid::regclass), ';'), '')
    from pg_constraint join pg_class i on i.oid = conindid where condeferrable and contype <> 'f'
    and relkind = 'i' and conrelid = any (parts));
  insert into mask_compaction select
    format(case when t.is_referenced then 'vacuum full %s.%I' else 'reindex table %s.%I' end,
      relnamespace::regnamespace, relname)
    from pg_class where oid = any (parts) and relkind = 'r' and pg_relation_size(oid) > 8192;
  execute undo;
  delete from mask_pending where id = t.id;
exception
  when sqlstate 'PF001' then null;
  when others then raise 'table %: %', t.name, sqlerrm;
end $$;

-- A rule sees other tables only after they are masked, whatever their order.
create procedure pg_temp.rewrite_tables() language plpgsql as $$
declare
  t mask_tables;
  pending text[];
  previous text[];
begin
  insert into mask_pending select id from mask_tables
    where name in (select target from mask_rules)
    or id in (select id from mask_plan where rule <> 'keep');
  -- An expression is tried even without rows, so that a mistake in it shows at once.
  delete from mask_pending p using mask_tables e where e.id = p.id and kind = 'r' and bytes = 0
    and not exists (select from mask_plan m where m.id = e.id and rule like '%=%');
  analyze mask_pending;
  commit;
  loop
    pending := array(select name from mask_tables join mask_pending using (id) order by name);
    exit when pending = '{}';
    if pending = previous then
      raise 'the rules of % read each other''s tables, so one could see unmasked values: let one '
        'of them read only kept columns, by name and without views or functions',
        pg_temp.some_of(pending);
    end if;
    previous := pending;
    for t in select * from mask_tables join mask_pending using (id) order by name loop
      if t.kind = 'm' then
        execute format('refresh materialized view %s with no data', t.name);
        delete from mask_pending where id = t.id;
      else
        call pg_temp.rewrite_table(t);
      end if;
      commit;
    end loop;
  end loop;
end $$;

-- It commits often, since a transaction can hold only so many locks.
create procedure pg_temp.apply_rules(file text, key text) language plpgsql as $$
begin
  if current_setting('session_replication_role') <> 'replica' then
    set session_replication_role = replica;
  end if;
  perform set_config('pagefs.mask_key', key, false);
  call pg_temp.refuse_marks(file);
  call pg_temp.read_rules(file);
  call pg_temp.learn_schema();
  call pg_temp.expand_patterns();
  call pg_temp.make_plan();
  call pg_temp.plan_paths();
  call pg_temp.plan_lowercase();
  call pg_temp.check_rules();
  call pg_temp.lift_policies();
  set row_security = off; -- a policy that still applies is an error
  call pg_temp.take_samples(true);
  delete from mask_samples where value in (select lower(word) from mask_vocabulary)
    and source in (select name from mask_plan where rule = 'redact' or rule like 'lower(%');
  call pg_temp.note_foreign_keys();
  call pg_temp.lift_violated_checks();
  call pg_temp.drop_invalid_indexes();
  call pg_temp.rewrite_tables();
  call pg_temp.check_foreign_keys();
  reset row_security;
  call pg_temp.restore_schema();
  perform set_config('pagefs.mask_key', '', false);
end $$;
