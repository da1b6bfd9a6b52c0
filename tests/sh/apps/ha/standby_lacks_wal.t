#!/bin/bash
# tier: full
# An agent replaces a standby whose primary has removed the WAL that the standby needs. Here the
# standby's WAL ends inside a record, and its WAL receivers come and go all the time.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
agent_start a --set archive_mode=off --set max_wal_size=8MB --set min_wal_size=2MB && settle
agent_start b --set wal_retrieve_retry_interval=1ms && settle
configure() { ask a "alter system $1" && quietly ask a 'select pg_reload_conf()'; }

# The WAL sender has a temporary slot, which goes when the sender gives up.
receiver=$(pgrep -fP "$(part_of b server)" walreceiver) && kill -STOP "$receiver" &&
    quietly ask a "select pg_logical_emit_message(false, '', repeat('x', 60000000))" &&
    configure 'set wal_sender_timeout = 1000' &&
    wait_for 30 holds a 'count(*) = 0 from pg_replication_slots' || bail 'the slot stays'
configure 'reset wal_sender_timeout'
for _ in 1 2 3; do quietly ask a 'select pg_switch_wal(); checkpoint'; done
kill -CONT "$receiver"
ask a 'create table later as select 1'

# The agent gives up after 30 tries, and makes none while a receiver is connected. On a busy
# machine, that takes about a minute.
ok 'the host gets current rows again' wait_for 300 holds b 'count(*) = 1 from later'
ok '... from a new standby' grep "isn't replaying WAL: creating a new one" "$T/b.log"
done_testing
