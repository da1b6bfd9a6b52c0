-- Lists the tables of a logical follower whose rows are incomplete in this state, and whether the
-- undo depends on them. $1 has the tables that the undo changes. A row that seems to be deleted
-- from a partition may have moved to another partition, even to one that the follower doesn't have
-- yet.
with gaps as (
    select split_part(line, E'\t', 2) as name
    from regexp_split_to_table(pg_read_file('pagefs.gaps', 0, 1 << 28, true), E'\n') line
    where line ~ '^[*r]' or line ~ '\tcopied once: '),
changed as (select to_regclass(t->>'table') as rel from jsonb_array_elements($1) t),
judged as (
    select name, exists (
        select from changed
        where rel = gap or pg_partition_root(rel) = pg_partition_root(gap)
            or gap is null and pg_partition_root(rel) is not null) as matters
    from gaps, to_regclass(case when name ~ '[.]' then name end) gap)
select left(string_agg(distinct name, ', ') filter (where matters), 400),
       left(string_agg(distinct name, ', '), 400)
from judged
