#!/bin/bash
# tier: integration
# The checks of pg upgrade find a host whose standby is being renewed.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_two_postgres 15 17

hosts_up a b || bail 'no cluster'
agent_start a && settle
agent_start b --pg-bindir "$PGBIN" --renew-after 1s --end-idle-sessions && settle
ask a 'drop table acked' # pg_upgrade can't keep its low OID
make_due
until=$((SECONDS + 90))
until grep -q 'renewing the' "$T/b.log"; do
    ((SECONDS < until)) || hosts_fail 'no renewal'
    sleep 0.01
done
signal_part STOP b agent

in_net a pagefs pg upgrade main -V "$T/a" -n --ignore archive >"$T/report" 2>&1 &
upgrade=$!
adopt "$upgrade"
ok 'the upgrade waits for the renewal' wait_for 20 holds a "count(*) = 1 from pg_stat_activity
    where application_name = 'pagefs maintenance' and query_start > backend_start + '1s'"
signal_part CONT b agent
wait "$upgrade"
ok '... finds the host that lacks the new version' grep -E 'hosts\): .*\(b\)' "$T/report" ||
    diag "$(cat "$T/report")"
is "$(grep -c standbys: "$T/report")" 0 '... and no standby that it would leave behind'
done_testing
