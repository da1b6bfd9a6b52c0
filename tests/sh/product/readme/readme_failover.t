#!/bin/bash
# tier: quick
# sanitizers: address
# Postgres survives the loss of its machine: a standby takes over, with every commit.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
agent_start a && settle
agent_start b && settle
ok 'the first host commits' ask a 'insert into acked values (1)'
signal_part KILL a host
settle
is "$primary" b 'when it is lost, the other takes over'
outputs '... with that commit, and accepts more' 3 \
    ask any 'insert into acked values (2); select sum(n) from acked'
done_testing
