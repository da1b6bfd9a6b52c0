-- Runs on either copy, and generates statements that read table $1 and write one of its rows again,
-- with the names and columns that the table has on that copy. They stand in for code that was written
-- for that schema. Each row has what is tried, and the statement.
with target as (select oid::regclass as name, relkind from pg_class where oid = $1::oid),

columns as (
  select string_agg(quote_ident(attname), ', ') as all_columns,
    string_agg(quote_ident(attname), ', ') filter (where not is_made_key) as given,
    string_agg(format('%1$I = %1$I', attname), ', ') filter (where attidentity = '') as assignments
  from pg_attribute left join pg_constraint on conrelid = attrelid and contype = 'p',
    coalesce(attnum = any (conkey) and (atthasdef or attidentity <> ''), false) is_made_key
  where attrelid = $1 and attnum > 0 and not attisdropped and attgenerated = ''),

trials(step, action, code) as (
  select 0, 'reading its rows', format('perform * from %s limit 100;', name) from target
union all
  select 1, 'inserting a copy of a stored row', format($$
    insert into %1$s %2$s overriding system value select %3$s from %1$s limit 1;
    exception when unique_violation or exclusion_violation then null;$$,
    name, '(' || given || ')', given)
  from target, columns
union all
  select 2, 'updating a stored row', format($$
    select tableoid, ctid into pagefs_table, pagefs_place from %1$s limit 1;
    update %1$s set %2$s where tableoid = pagefs_table and ctid = pagefs_place;$$,
    name, coalesce(assignments, 'pagefs_nothing = 0'))
  from target, columns
union all
  select 3, 'deleting and inserting a stored row', format($$
    select tableoid, ctid into pagefs_table, pagefs_place from %1$s limit 1;
    begin
      delete from %1$s where tableoid = pagefs_table and ctid = pagefs_place
      returning * into pagefs_row;
    exception when foreign_key_violation or restrict_violation then return;
    end;
    if found then
      insert into %1$s (%2$s) overriding system value select %2$s from (select pagefs_row.*) r;
    end if;$$, name, all_columns)
  from target, columns)

select action, format('do %L', format($$#variable_conflict use_column
  declare pagefs_table oid; pagefs_place tid; pagefs_row %s; begin %s end$$, name, code))
from trials, target
where relkind in ('r', 'p') or (step = 0 and relkind = 'v')
order by step
