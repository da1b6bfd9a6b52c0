-- Lists the tables on which application_trials.c tries the application's statements. This text is
-- appended to counterparts.sql. It returns, for each table and view of the baseline (the unmigrated
-- copy): its oid now, unless it is gone; the numbers of its dropped columns; whether it has
-- triggers; a column that a publication now sends, though its subscribers haven't heard of it (a
-- follower copies new columns by itself); why insertions must fail; and whether an index is gone.
, published as (
  select distinct on (r.oid) r.oid, pubname, c.name
  from pg_publication_tables p
    join relation_pairs r on r.new_name = format('%I.%I', schemaname, tablename)
    join columns c on c.relation = new_oid
  where pubname !~ '^pagefs_follow_'
    and coalesce(to_jsonb(p) -> 'attnames' ? c.name, true) -- Postgres 15 has lists of columns
    and not exists (select from old_columns o where o.relation = r.oid and o.name = c.name)
  order by r.oid, pubname, c.number),

-- New columns that an insertion can't leave out. This needs no row to try.
required as (
  select distinct on (r.oid) r.oid, case when adbin is null then '23502' else '23505' end as state,
    format('the new column %I is %s', attname, case when adbin is null
      then 'NOT NULL and has no default' else 'unique, but its default is constant' end) as why
  from relation_pairs r
    join pg_attribute on attrelid = new_oid and attnum > 0 and not attisdropped
    join pg_type t on t.oid = atttypid
    left join pg_attrdef on adrelid = attrelid and adnum = attnum
  where attidentity = '' and attgenerated = '' and typdefaultbin is null
    and not exists (select from column_pairs c where c.relation = r.oid and c.new_name = attname)
    -- A trigger BEFORE (2) INSERT (4) FOR EACH ROW (1) may fill it.
    and new_oid not in (select tgrelid from pg_trigger where tgtype & 7 = 7)
    and case when adbin is null then attnotnull
      else pg_get_expr(adbin, adrelid) ~ '^[''0-9]' and (attrelid, attnum) in (
        select indrelid, indkey[0] from pg_index
        where indisunique and indnkeyatts = 1 and indpred is null) end
  order by r.oid, attnum)

select r.oid, is_partition, new_oid,
  case when kind in ('r', 'p', 'f') and numbers is not null then numbers else '{}' end,
  new_oid in (select tgrelid from pg_trigger where not tgisinternal),
  quote_ident(pubname), quote_ident(p.name), state, why,
  r.oid in (select relation from json_to_recordset($1::json -> 'indexes') i(oid oid, relation oid)
            where i.oid not in (select oid from indexes))
from relation_pairs r
  left join (select relation, array_agg(number) from column_pairs
             where new_name is null group by 1) dropped(oid, numbers) using (oid)
  left join published p using (oid)
  left join required using (oid)
order by r.oid
