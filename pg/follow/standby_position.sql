-- How far the follower's standby is, in the same terms; and whether it waits for a restart, as it
-- does when the source has raised a limit such as max_connections.
select (extract(epoch from pg_last_xact_replay_timestamp()) * 1e6)::int8,
       pg_last_wal_replay_lsn() - '0/0',
       (select received_tli from pg_stat_wal_receiver where status = 'streaming'),
       pg_is_wal_replay_paused()
