-- Runs on the migrated copy, and lists the columns whose default is a constant time since this
-- server started. Postgres evaluates a quoted 'now' once, when it defines the default. A time
-- without a zone is taken to be in the zone with which sessions begin.
with defaults as materialized (
  select adrelid, attname, pg_get_expr(adbin, adrelid) as expression
  from pg_attrdef join pg_attribute on attrelid = adrelid and attnum = adnum
  where atttypid in ('timestamp'::regtype, 'timestamptz'::regtype)),

constants as materialized (
  select adrelid, attname, split_part(expression, '''', 2) as literal,
    expression ~ 'with time zone$' as has_zone
  from defaults where expression ~ '^''[^'']*''::timestamp[(0-9)]* with(out)? time zone$')

select adrelid, adrelid::regclass, quote_ident(attname)
from constants
where case when has_zone then literal::timestamptz
    else literal::timestamp at time zone (select reset_val from pg_settings where name = 'TimeZone')
  end between pg_postmaster_start_time() and now()
order by 1, 3
