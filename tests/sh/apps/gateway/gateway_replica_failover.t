#!/bin/bash
# tier: full
# A gateway's replicas follow a primary that pagefs ha runs on other hosts, also after a fail-over.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../gateway_replicas_lib.sh"

export -n PGPASSWORD # it would replace the standbys' own
untouched=yes
echo 'only the hosts know this' >"$T/secret" && echo "secret = $T/secret" >"$T/client.conf"
export PAGEFS_CLIENT_CONF=$T/client.conf
hosts_up a b || bail 'no cluster'
on_host() { as_postgres "$PGBIN/psql" -h "$T/$1.run" -XAtqc "$2"; }
is_streaming() { [[ $(pagefs ha status "$T/b") = 'b: standby, streaming'* ]]; }
agent_start a && wait_for 120 on_host a "$prices"
agent_start b && wait_for 120 is_streaming

elsewhere m || bail 'no mount'
spawn "${mount_in[@]}" pagefs-gateway --state-dir "$T/gateway" --run-dir "$T/run" \
    --volume "shop=$m" --max-replicas 1
gateway=$!
wait_for 120 grep -q '^The gateway is ready' "$T/spawn.$gateway.log"
# shellcheck disable=SC1091
. "$T/gateway/address"
PAGEFS_TOKEN=$(<"$T/gateway/first-token")
export PAGEFS_URL PAGEFS_CA PAGEFS_TOKEN
at() { in_net core env PGPASSWORD="$PGPASSWORD" "$PGBIN/psql" -XAtqw -c "$2" "$1"; }

url=$(in_net core pagefs db create ro --replicas 1 --role reader) || bail 'no replicas'
on_host a 'update t set n = 2'
outputs 'a replica streams from another host, with no configuration' 2 latest 'table t'
end_process TERM "${agent[a]}"
wait_for 120 on_host b 'update t set n = 3'
outputs '... and the URL follows a fail-over' 3 latest 'table t'
end_process TERM "$gateway"
end_process TERM "${agent[b]}"
done_testing
