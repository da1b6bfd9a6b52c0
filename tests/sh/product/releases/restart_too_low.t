#!/bin/bash
# tier: full
# `ha restart` refuses settings that are too low for what the primary has. Standbys would start.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
agent_start a && settle
restart() { in_net a pagefs ha restart "$T/a"; }
ask a 'alter system set wal_level = logical'
ask a 'alter system set max_prepared_transactions = 1'
quietly restart || hosts_fail 'no restart'
agent_start b && settle
quietly ask a "select pg_create_logical_replication_slot('cdc', 'pgoutput')"
ask a "begin; prepare transaction 'open'"

refuses() { # SETTING VALUE
    local before
    before=$(ask a "show $1")
    ask a "alter system set $1 = $2"
    fails 1 "nothing was restarted: $1 = .* is too low" "$1 = $2" restart
    ask a "alter system set $1 = $before" || bail 'no primary'
}
refuses max_prepared_transactions default
refuses max_replication_slots 0
refuses max_wal_senders 0
pg_since 19 || refuses wal_level replica # which then allows logical slots
says 'a: primary' 'a limit that is just enough' restart
done_testing
