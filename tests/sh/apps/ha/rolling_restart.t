#!/bin/bash
# tier: full
# `ha restart` applies settings on all hosts; and the way out if no host can start with them.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres
need curl

hosts_up a b c || bail 'no cluster'
agent_start a && settle
agent_start b && agent_start c && settle
client_start
restart() { in_net "$1" pagefs ha restart "$T/$1"; }
everywhere() { for host in a b c; do ask "$host" "show $1"; done | xargs; }
servers() { for host; do part_of "$host" server; done | xargs; }

fails 1 "isn't the primary.*${net_of[a]}" "on a standby's host" restart b
ask a 'alter system set max_connections = 50'
ask a 'alter system set max_prepared_transactions = 5'
says 'a: primary' 'one limit is lowered, and one is raised' restart a || hosts_fail 'no restart'
is "$(everywhere max_connections) $(everywhere max_prepared_transactions)" '50 50 50 5 5 5' \
    '... on all hosts'
client_check '... without a fail-over'

before=$(servers a b c)
ask a 'alter system set wal_level = minimal'
if pg_since 15; then
    fails 1 'nothing was restarted.*wal_level' 'settings that contradict each other' restart a
    is "$(servers a b c)" "$before" '... stop no server'
fi
ask a 'alter system reset wal_level'

before=$(servers a)
ask a "alter system set unix_socket_group = 'absent'"
fails 1 "primary wasn't restarted.*doesn't come back" 'a setting that only a start refuses' \
    restart a
outputs '... stops one standby' 1 \
    ask a "select count(*) from pg_stat_replication where replay_lsn > '0/0'"
is "$(servers a)" "$before" '... and not the primary'
ask a 'alter system reset unix_socket_group'
settle

# The way out is that of pagefs-ha(8).
echo 'work_men = 8MB' >>"$T/a/data/postgresql.conf" && sync "$T/a/data/postgresql.conf"
for host in c b a; do end_process TERM "${agent[$host]}"; done
agent_start a && agent_start b
is_refused() {
    in_net core curl -s --noproxy '*' "${net_of[$1]}:8008/metrics" |
        grep -x 'pagefs_ha_bad_configuration 1'
}
ok 'agents that fail on a setting have a metric for it' wait_for 120 is_refused a
wait_for 120 is_refused b
says 'PROBLEM Postgres refuses.*work_men.*A bad setting' '... and name it' pagefs ha status "$T/b"
end_process TERM "${agent[a]}" "${agent[b]}"
elsewhere repair branch=main && sed -i /work_men/d "$T/repair/data/postgresql.conf" &&
    umount_vol "$T/repair"
agent_start a && settle
client_check 'after the repair'
done_testing
