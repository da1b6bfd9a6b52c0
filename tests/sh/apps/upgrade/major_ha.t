#!/bin/bash
# tier: integration
# long: yes
# pg upgrade under `pagefs ha`, and going back after a fail-over.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_two_postgres 15 17

hosts_up a b || bail 'no cluster'
agent_start a && settle
agent_start b --pg-bindir "$PGBIN" && settle
# pg_upgrade can't keep the low OID of a table that was made in single-user mode.
ask a 'drop table acked; create table acked (n int primary key)'
client_start
upgrade() { in_net "$1" pagefs pg upgrade main -V "$T/$1" "${@:2}"; }
versions() {
    for host in a b; do ask "$host" 'show server_version_num' | cut -c-2; done | xargs
}

fails 1 'where its server is' "on a standby's host" upgrade b
fails 1 'hosts\): .*\(b\)' "a host that couldn't run the new version" upgrade a --ignore archive
end_process TERM "${agent[b]}"
agent_start b && settle

PAGEFS_FAILPOINT=upgrade-stopped run upgrade a --ignore archive
is "$code" 137 'the command is killed during the outage'
settle
is "$primary $(versions)" 'a 15 15' '... and the agent starts the old server'

says 'main has Postgres 17' 'the upgrade' upgrade a --ignore archive || hosts_fail 'no upgrade'
diag "$err$out"
is "$(versions)" '17 17' '... has replaced the standby when it ends'
settle
is "$primary" a '... without a fail-over'
client_check 'upgraded'

signal_part KILL a host
settle
client_check 'a fail-over afterwards'
revive a && settle
client_stop
rows=$(ask b 'select count(*) from acked')
json .changed true 'going back on the other host' upgrade b --rollback -j --ignore archive,commits
diag "$err$out"
is "$code $(versions)" '0 15 15' '... takes the standby along'
is "$(jq .lost_commits <<<"$out")" $((rows - $(ask b 'select count(*) from acked'))) \
    '... and counts the commits on both hosts'
done_testing
