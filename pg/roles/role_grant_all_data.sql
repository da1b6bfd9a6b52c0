-- In each database, after role_hand_over.sql: grant the roles of role_stand_ins.sql access to what
-- ordinary roles own, and what the present owners and the role $1 will create.
with ordinary as (select oid from pg_authid where not rolsuper),
rights as (select * from (values ('pagefs_read_all_data', 'select', 'select'),
  ('pagefs_write_all_data', 'insert, update, delete', 'update')) r (stand_in, tables, sequences)
  where to_regrole(stand_in) is not null and current_database() <> 'template1'),
relations as (select * from pg_class where relowner in (table ordinary)
  and relkind in ('r', 'p', 'v', 'm', 'S', 'f') and relpersistence <> 't')

select format('grant usage on schema %I to %I', nspname, stand_in)
  from pg_namespace, rights where nspowner in (table ordinary)

union all select format('grant %s on %s to %I',
  case relkind when 'S' then sequences else tables end, oid::regclass, stand_in)
  from relations, rights

union all select format('alter default privileges for role %s grant %s to %I',
  owner::regrole, what, stand_in)
  from rights, unnest(array[tables || ' on tables', sequences || ' on sequences',
    'usage on schemas']) what,
  (select relowner from relations union select to_regrole($1)::oid
    union select datdba from pg_database where datname = current_database()) o (owner)
  where owner in (table ordinary)
