#!/bin/bash
# tier: full
# The primary's host dies while one of its two standbys is being replaced.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b c || bail 'no cluster'
agent_start a && settle
agent_start b --renew-after 1s --end-idle-sessions && settle
agent_start c --renew-after never && settle
client_start
goes_on
before=$(grep -c 'renewing the' "$T/b.log")
make_due
until=$((SECONDS + 90))
until test "$(grep -c 'renewing the' "$T/b.log")" -gt "$before"; do
    ((SECONDS < until)) || hosts_fail 'no renewal'
    sleep 0.01
done
signal_part KILL a host
end_process KILL "${agent[a]}"
settle
is "$primary ${standbys[*]}" 'c b' 'the other host takes over, and the renewing one follows it'
ok '... with its standby' grep 'with the standby' "$T/c.log"
client_check 'afterwards'
ok 'no branch is left over' wait_for 40 has_only main-standby-b || diag "$(agents_branches)"
done_testing
