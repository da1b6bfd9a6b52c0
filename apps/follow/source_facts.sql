-- Returns the facts that decide whether a server can be followed. Any role may run it.
select current_setting('wal_level'),
       coalesce(current_setting('max_slot_wal_keep_size', true), '-1'),
       current_setting('synchronous_standby_names'),
       pg_is_in_recovery(),
       (select system_identifier from pg_control_system()),
       -- Since Postgres 19, a logical slot raises this from `replica` by itself.
       current_setting('effective_wal_level', true)
