-- Returns the options that make pg_dump exclude whatever isn't followed, and the relations in
-- pagefs.left_out. pg_dump runs a query for each pattern, and a long pattern is slow. So each name
-- is cut to the shortest prefix that no other relation shares.
, candidates as (
    select nspname, relname::text,
           (select current_setting('pagefs.left_out')::jsonb) ? format('%I.%I', nspname, relname)
               as is_left_out
    from pg_class join schemas n on n.oid = relnamespace
    where relkind in ('r', 'p', 'v', 'm', 'f', 'S')),
beginnings as (
    select *, left(relname, size) as beginning
    from candidates, generate_series(1, length(relname)) size),
shared as (select distinct nspname, beginning from beginnings where not is_left_out),
cut as (
    select distinct nspname, coalesce(shortest, relname) as word, shortest is not null as is_open
    from (select b.nspname, relname,
                 min(b.beginning collate "C") filter (where s.beginning is null) as shortest
          from beginnings b left join shared s using (nspname, beginning)
          where is_left_out group by 1, 2) each_name)
select format('-T"%s".(%s)', replace(nspname, '"', '""'), string_agg(
           format('"%s"%s', replace(word, '"', '""'), case when is_open then '*' end), '|'))
from (select *, row_number() over (order by nspname, word) / 50 as batch from cut) numbered
group by nspname, batch
union all
select format('-N%I', nspname) from pg_namespace
where nspname !~ '^pg_' and oid not in (select oid from schemas)
union all
select '-T' || name from relations where not is_readable and relkind in ('r', 'p')
