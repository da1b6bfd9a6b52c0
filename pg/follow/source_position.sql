-- How far the source is: its time in microseconds, its WAL and its timeline; then the slot $1.
-- A standby vouches only for the last commit that it has replayed.
select (extract(epoch from case when standby then pg_last_xact_replay_timestamp()
                                else clock_timestamp() end) * 1e6)::int8,
       case when standby then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end - '0/0',
       case when not standby
            then ('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::int8 end,
       wal_status, confirmed_flush_lsn - '0/0', active
from pg_is_in_recovery() standby left join pg_replication_slots on slot_name = $1
