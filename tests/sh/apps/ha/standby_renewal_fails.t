#!/bin/bash
# tier: full
# A renewal that fails, or is killed, after the old standby has stopped.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
agent_start a && settle
has_ended() { ! has_agent b && test -z "$(part_of b host)"; }

PAGEFS_FAILPOINT=ha-renewal-mounted agent_start b --renew-after 1s && settle
make_due
ok 'a killed agent leaves no process' wait_for 90 has_ended
PAGEFS_FAILPOINT=ha-renewal-mounted:1:fail agent_start b --renew-after 1s && settle
ok '... and the next one deletes its branches' wait_for 30 has_only main-standby-b ||
    diag "$(agents_branches)"

make_due
ok 'a failure is logged' wait_for 90 grep 'renewal was interrupted' "$T/b.log"
settle
ok '... and an ordinary standby is made' wait_for 30 holds b 'count(*) > 0 from filler'
end_process TERM "${agent[b]}"
ok 'a stopped agent leaves no branch' has_only || diag "$(agents_branches)"
done_testing
