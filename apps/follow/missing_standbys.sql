-- The standbys for which the failover slot $1 waits, and that aren't connected; or null.
select string_agg(name, ', ')
from regexp_split_to_table(current_setting('synchronized_standby_slots', true), ',') listed,
    lower(btrim(listed, ' "')) name
where name <> ''
    and not exists (select from pg_replication_slots where slot_name = name and active)
    and exists (select from pg_replication_slots s
                where slot_name = $1 and to_jsonb(s)->>'failover' = 'true')
