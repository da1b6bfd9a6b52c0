-- The source's position: its time in microseconds, its flushed WAL and its timeline;
-- and the end of its last record, flushed or not.
-- A standby vouches only for the last commit that it has replayed.
select (extract(epoch from case when standby then pg_last_xact_replay_timestamp()
                                else clock_timestamp() end) * 1e6)::int8,
       case when standby then pg_last_wal_replay_lsn() else pg_current_wal_flush_lsn() end - '0/0',
       case when not standby
            then ('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::int8 end,
       -- If a record ends with its page, the insert position is after the next page's header. That
       -- has 40 bytes at the start of a segment, and 24 elsewhere.
       inserted - case when inserted % pg_size_bytes(current_setting('wal_segment_size')) = 40
                           then 40
                       when inserted % current_setting('wal_block_size')::int = 24 then 24
                       else 0 end
from pg_is_in_recovery() standby
cross join pg_wal_lsn_diff(case when standby then pg_last_wal_replay_lsn()
                                else pg_current_wal_insert_lsn() end, '0/0') inserted
