-- Runs on either copy, and generates statements that read table $1 and write one of its rows again,
-- with the names and columns that the table has on that copy. They stand in for code that was
-- written for that schema. Each row has what is tried, the statement, and whether it writes.
with target as (select oid::regclass as name, relkind from pg_class where oid = $1::oid),

columns as (
  select attnum, quote_ident(attname) as name, attidentity = '' as is_settable,
    coalesce(attnum = any (conkey), false) as is_key, atthasdef or attidentity <> '' as is_made,
    -- Another value of the column's type, in case no other row has one.
    format(case when atttypid = 'bool'::regtype then 'not %I'
      when atttypid = any ('{int2, int4, int8, numeric}'::regtype[]) then '%I + 1'
      when atttypid = any ('{text, varchar}'::regtype[]) then $$%I || 'x'$$
      else 'null' end, attname) as other
  from pg_attribute left join pg_constraint on conrelid = attrelid and contype = 'p'
  where attrelid = $1 and attnum > 0 and not attisdropped and attgenerated = ''),

lists as (
  select string_agg(name, ', ') as all_columns,
    string_agg(name, ', ') filter (where not (is_key and is_made)) as given,
    string_agg(name || ' = ' || name, ', ') filter (where is_settable) as assignments
  from columns),

-- A made-up value may be refused, so only errors in the triggers' code count (class 42). Each
-- change is undone by an error of our own.
changes as (
  select string_agg(format($$
    begin
      update %1$s set %2$s = coalesce((
        select value from (select %2$s as value from %1$s limit 200) others
        where value::text is distinct from pagefs_row.%2$s::text limit 1), %3$s)
      where tableoid = pagefs_table and ctid = pagefs_place;
      raise sqlstate 'PF000';
    exception when sqlstate 'PF000' or data_exception or integrity_constraint_violation
      or plpgsql_error or insufficient_privilege then null;
    end;$$, t.name, c.name, other), '' order by attnum) as code
  from target t,
    (select * from columns where is_settable and not is_key order by attnum limit 100) c
  where exists (select from pg_trigger where tgrelid = $1 and not tgisinternal)),

trials(step, action, code) as (
  select 0, 'reading its rows', format('perform * from %s limit 100;', name) from target
union all
  select 1, 'inserting a copy of a stored row', format($$
    insert into %1$s %2$s overriding system value select %3$s from %1$s limit 1;
    if not found and pagefs_place is not null then
      raise no_data_found using message = 'no row is stored';
    end if;
    set constraints all immediate;
    exception when unique_violation or exclusion_violation then null;$$,
    name, '(' || given || ')', given)
  from target, lists
union all
  select 2, 'updating a stored row', case when assignments is null then '' else format(
    'update %s set %s where tableoid = pagefs_table and ctid = pagefs_place;',
    name, assignments) end
  from target, lists
union all
  select 3, 'changing the values of a stored row', coalesce(code, '') from changes
union all
  select 4, 'deleting and inserting a stored row', format($$
    begin
      delete from %1$s where tableoid = pagefs_table and ctid = pagefs_place;
    exception when foreign_key_violation or restrict_violation then return;
    end;
    if found then
      insert into %1$s (%2$s) overriding system value select %2$s from (select pagefs_row.*) r;
    end if;$$, name, all_columns)
  from target, lists)

select action, format('do %L', format($$#variable_conflict use_column
  declare pagefs_table oid; pagefs_place tid; pagefs_row %1$s;
  begin
    %2$s
    %3$s
  end$$, name, case when step > 0 then format($$
    select tableoid, ctid into pagefs_table, pagefs_place from %1$s limit 1;
    select * into pagefs_row from %1$s where tableoid = pagefs_table and ctid = pagefs_place;$$,
    name) end, code)),
  step > 0
from trials, target
where relkind in ('r', 'p') or (step = 0 and relkind = 'v')
order by step
