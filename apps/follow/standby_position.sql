-- The position of the follower's standby, in the terms of source_position.sql; whether it waits for
-- a restart, as it does when the source has raised a limit such as max_connections; and whether it
-- has found no WAL.
select (extract(epoch from pg_last_xact_replay_timestamp()) * 1e6)::int8,
       replayed - '0/0',
       (select received_tli from pg_stat_wal_receiver
        where status = 'streaming' and (latest_end_lsn >= replayed) is not false),
       pg_is_wal_replay_paused(),
       exists (select from pg_stat_activity where wait_event = 'RecoveryRetrieveRetryInterval')
from pg_last_wal_replay_lsn() replayed
