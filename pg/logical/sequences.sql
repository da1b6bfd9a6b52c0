-- Generates queries that read the values of sequences. Each query reads only a few sequences, since
-- each sequence needs a lock. With pagefs.skips_locked, locked sequences are left out of the
-- queries, and the result begins with their names.
, sequences as (
    select oid, name, concat(current_setting('pagefs.skips_locked', true)) = '1' and oid in (
               select relation from pg_locks
               where mode = 'AccessExclusiveLock' and relation is not null
                   and database = (select oid from pg_database where datname = current_database()))
               as is_locked
    from relations where relkind = 'S' and is_readable)
select null as query, name as locked from sequences where is_locked
union all
select format('select jsonb_object_agg(name, value) from (%s) s (name, value)', string_agg(
           format('select %L::text, array[last_value, is_called::int] from %s', name, name),
           ' union all ')), null
from (select name, row_number() over (order by oid) / 50 as batch from sequences
      where not is_locked) numbered
group by batch
order by locked
