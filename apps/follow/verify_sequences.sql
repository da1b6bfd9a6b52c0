-- The sequences whose values differ. A sequence is outside all snapshots, so the follower's ($2)
-- must lie between the source's from before ($1) and after ($3). Each is an array of results of
-- sequences.sql. A physical follower ($4) may be further on, since WAL is written for the cache and
-- 32 more values in advance.
with readings as (
    select place, key as name, seqincrement, seqcache, seqcycle, value->>0 as last_value,
           -- How far it is, counted in the direction in which it moves.
           (value->>0)::numeric * sign(seqincrement::numeric)
               + (value->>1)::numeric * abs(seqincrement::numeric) as next
    from unnest(array[$1, $2, $3]::jsonb[]) with ordinality r (batches, place),
        jsonb_array_elements(batches) b (batch), jsonb_each(batch)
    join pg_sequence on seqrelid = to_regclass(key)
    join pg_class c on c.oid = seqrelid and relpersistence = 'p')
select name, format('another value (%s on the source, %s here)', late.last_value, ours.last_value)
from (select name, next from readings where place = 1) early
join (select * from readings where place = 2) ours using (name)
join (select name, next, last_value from readings where place = 3) late using (name)
where ours.next not between early.next and late.next
        + case when $4::bool then (seqcache + 32::numeric) * abs(seqincrement::numeric) else 0 end
    -- One that was set back meanwhile, or may have wrapped around, may have had any value.
    and (early.next = late.next or early.next < late.next and not seqcycle)
order by name
