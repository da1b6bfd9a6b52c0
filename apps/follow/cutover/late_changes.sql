-- The tables that the source has changed in commits after pagefs.position, apart from those that
-- aren't followed. Peeking leaves the slot where it is. This is appended to scope.sql.
, slot as (
    select name, exists (select from pg_replication_slots
                         where slot_name = name and plugin = 'pgoutput') as has_publication
    from current_setting('pagefs.follower') name),
messages (xid, lsn, name) as (
    select xid::text, lsn, substring(data, '^table ((?:"[^"]*"|[^":])*):')
    from pg_logical_slot_peek_changes((select name from slot), null, null)
    where not (select has_publication from slot)
    union all
    -- pgoutput's Insert, Update and Delete have the table's OID after their first byte.
    select xid::text, lsn, case
        when substr(data, 1, 1) in ('I', 'U', 'D')
            then ('x' || encode(substr(data, 2, 4), 'hex'))::bit(32)::int8::regclass::text
        when substr(data, 1, 1) = 'T' then 'a truncated table' end
    from pg_logical_slot_peek_binary_changes((select name from slot), null, null,
        'proto_version', '1', 'publication_names', (select name from slot))
    where (select has_publication from slot)),
commits as (select max(lsn) as lsn, array_agg(distinct name) as names from messages group by xid)
select name from commits, unnest(names) name
where lsn > current_setting('pagefs.position')::pg_lsn and name is not null
except
select oid::regclass::text from pg_class where oid not in (select oid from relations)
order by 1
