#!/bin/bash
# tier: full
# Under pagefs ha, production is checked on the primary's host, wherever that is at the moment.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres
need curl

get() { in_net "$1" curl -sSf --noproxy '*' "http://127.0.0.1:9455/$2"; }
is_checked() { pagefs status "$T/$1" | grep '^production .* accepts commits'; }

hosts_up a b || bail 'no cluster'
certificate+=,metrics=127.0.0.1:9455
agent_start a && settle && agent_start b && settle
ok "the primary's mount checks production" wait_for 60 is_checked a
signal_part KILL a host
ok "after a fail-over, the new primary's does" wait_for 90 is_checked b
ok '... and is healthy' get b health
agent_start a && settle
is "$(find "$T" -maxdepth 1 -name 'production-*' | wc -l)" 2 'records outlast served mounts'
says "isn't a mount of the default" "... but a standby's host expects nothing" \
    pagefs pg production "$T/a"
ok '... and is healthy' get a health
done_testing
