-- Checks that a mask's rules break no constraint. Violations that production's rows already have
-- are tolerated.

create function pg_temp.key_columns(id oid, numbers int2[]) returns name[] language sql as $$
  select array_agg(attname order by place) from unnest(numbers) with ordinality k (number, place)
    join pg_attribute on (attrelid, attnum) = (id, number)
$$;

create function pg_temp.is_kept(part oid, numbers int2[]) returns bool language sql as $$
  select pg_temp.key_columns(part, numbers) <@ array(select attname from mask_plan
    where id = coalesce(pg_partition_root(part), part) and rule = 'keep')
$$;

create function pg_temp.key_values(id oid, numbers int2[]) returns text language sql as $$
  select format('(select %s from %s %s)', (select string_agg(quote_ident(name), ', ')
    from unnest(pg_temp.key_columns(id, numbers)) name),
    case when relkind <> 'p' then 'only' end, id::regclass) from pg_class where oid = id
$$;

-- The foreign keys that rules could break, with the number of values that had no parent before.
create temp table mask_keys (id oid, orphans int8);

create function pg_temp.count_orphans(k pg_constraint) returns int8 language plpgsql as $$
declare
  n int8;
begin
  execute format('select count(*) from (select * from %s a where row(a.*) is not null except %s) o',
    pg_temp.key_values(k.conrelid, k.conkey), pg_temp.key_values(k.confrelid, k.confkey)) into n;
  return n;
end $$;

create procedure pg_temp.note_foreign_keys() language plpgsql as $$
declare
  k pg_constraint;
begin
  for k in select * from pg_constraint where contype = 'f' and convalidated and conparentid = 0
    and coalesce(pg_partition_root(conrelid), conrelid) in (select id from mask_tables)
  loop
    continue when pg_temp.is_kept(k.conrelid, k.conkey) and pg_temp.is_kept(k.confrelid, k.confkey);
    insert into mask_keys values (k.oid, pg_temp.count_orphans(k));
    commit;
  end loop;
end $$;

create procedure pg_temp.check_foreign_keys() language plpgsql as $$
declare
  k record;
begin
  for k in select c as whole, c.*, orphans from pg_constraint c join mask_keys on id = c.oid loop
    if pg_temp.count_orphans(k.whole) > k.orphans then
      raise 'they break foreign key % from % to %: give both sides the same rule', k.conname,
        k.conrelid::regclass, k.confrelid::regclass;
    end if;
    commit;
  end loop;
end $$;

-- Rows may be older than a constraint that is NOT VALID, or it may depend on the time.
create function pg_temp.is_violated(k pg_constraint) returns bool language plpgsql as $$
declare
  violated bool := not k.convalidated;
begin
  if k.contype = 'c' then
    execute format('select exists (select from %s %s where not (%s))',
      case when k.connoinherit then 'only' end, k.conrelid::regclass,
      pg_get_expr(k.conbin, k.conrelid)) into violated;
  end if;
  return violated;
exception when data_exception or raise_exception then return true;
end $$;

-- The tables that are rewritten, with their partitions, and the tables that they inherit from.
create temp view mask_relatives as
  with recursive relatives (id) as (
    select oid from pg_class
      where coalesce(pg_partition_root(oid), oid) in (select id from mask_plan where rule <> 'keep')
    union select inhparent from pg_inherits join relatives on inhrelid = id)
  table relatives;

-- Until restore_schema(), which adds them as NOT VALID.
create procedure pg_temp.lift_violated_checks() language plpgsql as $$
declare
  k pg_constraint;
begin
  for k in select * from pg_constraint where contype in ('c', 'n') and coninhcount = 0
    and conrelid in (table mask_relatives)
  loop
    if pg_temp.is_violated(k) then
      insert into mask_undo (statement) values (format(
        'alter table %1$s add constraint %2$I %3$s not valid; '
        'comment on constraint %2$I on %1$s is %4$L', k.conrelid::regclass, k.conname,
        pg_get_constraintdef(k.oid), obj_description(k.oid, 'pg_constraint')));
      execute format('alter table %s drop constraint %I', k.conrelid::regclass, k.conname);
    end if;
    commit;
  end loop;
end $$;

-- A failed CREATE INDEX CONCURRENTLY leaves one that no query uses, and that can't be rebuilt.
create procedure pg_temp.drop_invalid_indexes() language plpgsql as $$
declare
  one text;
begin
  for one in select c.oid::regclass from pg_index join pg_class c on c.oid = indexrelid
    where not indisvalid and relkind = 'i' and not relispartition
    and indrelid in (table mask_relatives)
  loop
    insert into mask_warnings values ('invalid indexes that were dropped', one);
    execute 'drop index ' || one;
  end loop;
end $$;
