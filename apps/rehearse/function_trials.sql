-- Runs on the baseline (the unmigrated copy), and generates statements that check its functions
-- without running them. Each row has the function's name, what is tried, whether new code would
-- fail as well, and the statement. Calls are generated only if $1 is true.
with functions as (
  select p.oid, format('%I.%I', nspname, proname) as name, nspname, proname, pronargs,
    pronargdefaults, provariadic, proargtypes, lanname, prosrc,
    array(select parameter from unnest(proargnames, proargmodes) a(parameter, mode)
          where coalesce(mode, 'i') in ('i', 'b', 'v')) as inputs,
    (select string_agg(quote_ident(parameter), ', ')
     from unnest(proargnames, proargmodes) a(parameter, mode)
     where mode in ('o', 'b', 't') and parameter <> '' and prokind = 'f') as outputs
  from pg_proc p
    join pg_namespace n on n.oid = pronamespace
    join pg_language l on l.oid = prolang
  where p.oid >= 16384 and nspname <> 'information_schema' and nspname !~ '^pg_temp'
    and prorettype not in ('trigger'::regtype, 'event_trigger'::regtype)
    and p.oid not in (select objid from pg_depend
                      where classid = 'pg_proc'::regclass and deptype in ('e', 'i'))),

-- A caller may leave out each parameter that has a default.
arguments as (
  select f.name, nspname, proname, outputs,
    coalesce(string_agg(format_type(type, null), ', ' order by place), '') as types,
    string_agg(prefix || value, ', ' order by place) as by_position,
    case when bool_and(coalesce(inputs[place], '') <> '' and prefix = '') then
      string_agg(quote_ident(inputs[place]) || ' => ' || value, ', ' order by place) end as by_name
  from functions f
    cross join generate_series(pronargs::int - pronargdefaults, pronargs::int) n
    left join unnest(proargtypes::oid[]) with ordinality a(type, place) on place <= n,
    lateral (select case when place = pronargs and provariadic <> 0 then 'variadic ' else '' end,
      'null::' || format_type(type, null)) v(prefix, value)
  where $1::bool
  group by f.oid, f.name, nspname, proname, outputs, n),

calls as (
  select name, nspname, proname, format('calling it with (%s)%s', types, how) as action, query
  from arguments, lateral (values
    ('', format('select %s(%s)', name, by_position)),
    (' by name', 'select ' || name || '(' || by_name || ')'),
    (' for its columns', 'select ' || outputs || format(' from %s(%s)', name, by_position)))
    c(how, query)
  where query is not null),

trials(name, action, breaks_new_code, code) as (
  -- A migration that drops all functions of a name claims that they are no longer used. PREPARE
  -- resolves the call; for a procedure it then fails with wrong_object_type.
  select name, action, false, format($$
    if exists (select from pg_catalog.pg_proc p join pg_catalog.pg_namespace n
               on n.oid = pronamespace where nspname = %L and proname = %L) then
      execute %L;
      execute 'deallocate pagefs_call';
    end if;
    exception when wrong_object_type or undefined_object then null;$$,
    nspname, proname, 'prepare pagefs_call as ' || query)
  from calls
union all
  -- Postgres records no dependencies for a body that is a string.
  select name, 'checking its body', true, format($$
    perform pg_catalog.set_config('check_function_bodies', 'on', true);
    perform pg_catalog.fmgr_sql_validator(p.oid)
    from pg_catalog.pg_proc p join pg_catalog.pg_language l on l.oid = prolang
    where p.oid = %s and lanname = 'sql' and proconfig is null;$$, oid)
  from functions where lanname = 'sql' and prosrc <> '')

select name, action, breaks_new_code, format('do %L', 'begin ' || code || ' end')
from trials
order by name, breaks_new_code desc, action
