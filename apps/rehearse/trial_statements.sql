-- Runs on the baseline (the unmigrated copy), and generates statements like those that the running
-- application sends for table $1, each with the number of a role in $5 that may run it. $2 has the
-- rows from recent_rows.sql. Unless $6 is true, they only read. $7: the migration has touched the
-- table. $8: it may have changed what a write stores.
--
-- Statements with the same step do the same for other rows or roles. One that only checks a unique
-- key has the key's name. One whose result is compared (stored_values.c) has a list of columns, and
-- leaves a list of their hashes in the setting pagefs.stored; that is empty if it stores no row.
--
-- A migration that drops the table ($3) or columns ($4) claims that they are no longer used. Only
-- a recent insertion can refute that, so all other statements leave them out.
with target as (select oid::regclass as name, relname, relkind from pg_class where oid = $1::oid),

columns as (
  select attnum, quote_ident(attname) as name, attnum = any ($4::int2[]) as is_dropped,
    coalesce(attnum = any (conkey), false) as is_key,
    attidentity = '' and attgenerated = '' as is_settable,
    case when attgenerated = '' -- the place of its value in $2
      then count(*) filter (where attgenerated = '') over (order by attnum) end::int as place,
    (select string_agg(quote_literal(enumlabel), ', ') from pg_enum
     where enumtypid = atttypid) as labels,
    (select format('%I = null::%s', attname, oid::regtype) from pg_type
     where oid = atttypid and oid < 16384 and typcategory in ('B', 'D', 'N', 'S')) as comparison,
    -- A value that a new type preserves, such as 1.5 as 1.500, has the same text in its old type.
    format('hashtextextended(%I::%s::text collate "C", 0)', attname,
      case when atttypid >= 16384 then 'text' when atttypid = 'json'::regtype then 'jsonb'
        else format_type(atttypid, atttypmod) end) as hash
  from pg_attribute left join pg_constraint on conrelid = attrelid and contype = 'p'
  where attrelid = $1 and attnum > 0 and not attisdropped),

cells as (
  select n, origin, c.*, quote_nullable(texts[place]) as value, defaults[place] as is_default,
    is_settable and not is_key and texts[place] is not null as is_assigned
  from rows from (json_to_recordset($2::json) as (origin text, texts text[], defaults bool[]))
      with ordinality r(origin, texts, defaults, n)
    join columns c on place is not null
  where not is_dropped or (origin = 'inserted' and not defaults[place])),

samples as (
  select n, origin,
    case origin when 'typical' then 'one of its newest rows'
      else format('a row that production has lately %s', origin) end as what,
    string_agg(name || ' = ' || value, ' and ') filter (where is_key) as key,
    coalesce('(' || string_agg(name, ', ') filter (where not is_default) || ') values ('
      || string_agg(value, ', ') filter (where not is_default) || ')', 'default values') as given,
    format('(%s) overriding system value values (%s)',
      string_agg(name, ', ') filter (where is_key or not is_default),
      string_agg(value, ', ') filter (where is_key or not is_default)) as given_with_key,
    string_agg(name || ' = ' || value, ', ') filter (where is_assigned) as assignments,
    -- A key that has a default is given only if the row has to be replaced.
    string_agg(case when is_key and is_default then 'null::int8' else hash end, ', '
      order by attnum) as hashes,
    json_agg(json_build_object('name', name, 'is_given', not is_default) order by attnum)
      as inserted,
    -- An update keeps the other values, which the migration may have changed.
    string_agg(hash, ', ' order by attnum) filter (where is_assigned) as assigned_hashes,
    json_agg(json_build_object('name', name) order by attnum) filter (where is_assigned) as assigned
  from cells
  where origin = 'inserted' or not $3::bool
  group by n, origin),

trials(step, privilege, action, code) as (
  select 0, 'select', 'reading it', format('perform %s from %s where %s limit 0;',
    string_agg(c.name, ', '), t.name,
    coalesce(string_agg(c.name || ' in (' || labels || ')', ' and '), 'true'))
  from target t, columns c where not $3 and not is_dropped group by t.name
union all
  select 1, 'select', 'finding it by the search path', format('perform from %I limit 0;', relname)
  from target where not $3
union all
  select 1, 'select', 'searching it with values of the old types',
    format('perform from %s where %s limit 0;', t.name, string_agg(comparison, ' and '))
  from target t, columns
  where $7::bool and not $3 and not is_dropped and comparison is not null group by t.name
union all
  select 1, 'select', 'reading its rows', format($$
    perform * from %1$s limit 100;
    if not found and row_security_active(%1$L::text) then
      raise insufficient_privilege using message = 'row security hides all of them';
    end if;$$, name)
  from target where $7 and not $3
union all
  -- The row is there already, so a duplicate means nothing.
  select 2, 'insert', 'inserting ' || what, format($$
    insert into %s %s;
    set constraints all immediate;
    exception when unique_violation or exclusion_violation then null;$$, name, given)
  from target, samples where origin <> 'updated'
union all
  select 3, 'update', 'updating ' || what,
    format('update %s set %s where %s;', name, assignments, key)
  from target, samples where key is not null and assignments is not null
union all
  -- A published table needs a replica identity, whichever rows are changed.
  (select 4, 'update', 'updating it',
     format('update %s set %2$s = %2$s where false;', t.name, c.name)
   from target t, columns c where not $3 and not is_dropped and is_settable order by attnum limit 1)
union all
  select 5, 'delete', 'deleting from it', format('delete from %s where false;', name)
  from target where not $3
union all
  -- In place of itself, it also reaches foreign keys and the triggers after an insertion.
  -- It comes last, since deleting may be slow.
  select 6, 'delete', 'deleting and inserting ' || what, format($$
    begin
      delete from %1$s where %2$s;
    exception when foreign_key_violation or restrict_violation then return;
    end;
    declare
      pagefs_was_there bool := found;
    begin
      insert into %1$s %3$s;
    exception when unique_violation then
      if not pagefs_was_there then raise; end if;
    end;$$, name, key, given_with_key)
  from target, (select * from samples where origin <> 'updated' order by n limit 10) s
  where key is not null),

-- EXPLAIN looks for the index that ON CONFLICT names, and inserts nothing. Only an insertion would
-- refuse a deferrable one, so that is checked here.
key_trials(action, code, key) as (
  select format('inserting with ON CONFLICT (%s)', names), format($$
    declare
      pagefs_plan jsonb;
    begin
      execute %L into pagefs_plan;
      if exists (select from pg_catalog.pg_index join pg_catalog.pg_class i on i.oid = indexrelid
                 where indrelid = %L::regclass and not indimmediate
                   and pagefs_plan #> '{0, Plan, Conflict Arbiter Indexes}' ? relname) then
        raise invalid_column_reference using message = 'the unique key is deferrable';
      end if;
    end;$$, format(
      'explain (format json) insert into %s default values on conflict (%s) %s do nothing',
      t.name, expressions, 'where ' || pg_get_expr(indpred, indrelid)), t.name),
    quote_ident(i.relname)
  from target t, pg_index join pg_class i on i.oid = indexrelid,
    lateral (select string_agg(format('(%s)', part), ', '),
               string_agg(case when indkey[k - 1] > 0 then part else '...' end, ', ')
             from generate_series(1, indnkeyatts) k,
               pg_get_indexdef(indexrelid, k, false) part) p(expressions, names)
  where indrelid = $1 and indisunique and indisvalid and $7 and not $3),

-- Where the row is there already, it is deleted first; so this shares the step of that trial.
storing_trials(step, n, privilege, action, code, columns) as (
  select 6, n, 'insert', 'inserting ' || what, format($$
    declare
      pagefs_hashes json;
    begin
      begin
        insert into %1$s %2$s returning to_json(array[%3$s]) into pagefs_hashes;
      exception when unique_violation then
        delete from %1$s where %4$s;
        insert into %1$s %5$s returning to_json(array[%3$s]) into pagefs_hashes;
      end;
      perform set_config('pagefs.stored', coalesce(pagefs_hashes, '[]')::text, true);
    end;$$, name, given, hashes, coalesce(key, 'false'), given_with_key), inserted
  from target, samples where origin <> 'updated' and $8::bool and not $3
union all
  select 7, n, 'update', 'updating ' || what, format($$
    declare
      pagefs_hashes json;
    begin
      update %s set %s where %s returning to_json(array[%s]) into pagefs_hashes;
      perform set_config('pagefs.stored', pagefs_hashes::text, true);
    end;$$, name, assignments, key, assigned_hashes), assigned
  from target, (select * from samples order by n limit 10) s
  where key is not null and assignments is not null and $8 and not $3),

roles as (select * from unnest($5::oid[]) with ordinality r(role, number)),

all_trials(number, step, n, privilege, action, code, key, columns) as (
  select number, step, 0, privilege, action, code, null, null::json
  from trials, roles where has_table_privilege(role, $1, privilege)
union all
  select number, 2, 0, 'insert', action, code, key, null
  from key_trials, roles where has_table_privilege(role, $1, 'insert')
union all
  -- One role is enough for these.
  select number, step, n, privilege, action, code, null, columns
  from storing_trials, lateral (
    select number from roles
    where has_table_privilege(role, $1, privilege) and has_table_privilege(role, $1, 'select')
    order by number limit 1) r)

select number - 1, step, action,
  format('do %L', E'#variable_conflict use_column\nbegin ' || code || ' end'), key, columns
from all_trials, target
where relkind <> 'f' and (privilege = 'select' or $6::bool)
order by step, n, number, action, code
