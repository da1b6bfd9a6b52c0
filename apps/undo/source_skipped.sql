-- Checks whether a logical follower may lack some changes of the transactions to undo, and if so
-- returns a step (see changes_survey.sql). It runs on the state after the transactions. $1 has the
-- tables that their WAL marks as skipped, and $2 the tables that the user has chosen. pagefs 0.5
-- marked no tables, so for its followers every table with missing rows counts as skipped.
with skipped (name) as (
    select format('%I.%I', t->>'schema', t->>'table') from jsonb_array_elements($1::jsonb) t
    where t->>'table' is not null
    union
    select split_part(line, E'\t', 2)
    from regexp_split_to_table(pg_read_file('pagefs.gaps', 0, 1 << 28, true), E'\n') line
    where pg_stat_file('pagefs.position', true) is null
        and (line ~ '^r' or line ~ '\tcopied once: it can''t be published')),
wanted (hex) as (select m[1] from regexp_matches($2, '([^ ]*) ', 'g') m),
judged as (
    select name, not exists (table wanted) or exists (
        select from wanted, pg_temp.undo_is_named(rel, hex)) as is_needed
    from skipped, to_regclass(case when name ~ '[.]' then name end) rel)
select 'refusal', 'the follower has missed a part of that time, which `pagefs pg log` shows'
where $1 @> '[{"table": null}]'
union all
select case when is_needed then 'refusal' else 'note' end,
       format(case when not is_needed then 'the follower lacks its changes in %s, which stay'
                   when exists (table wanted) then 'the follower lacks its changes in %s'
                   else 'the follower lacks its changes in %s; --table takes back its part in '
                        'other tables' end,
              left(string_agg(name, ', ' order by name), 400))
from judged group by is_needed
