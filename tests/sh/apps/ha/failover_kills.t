#!/bin/bash
# tier: full
# pagefs ha while its parts die, in each order and in the midst of a fail-over. A client commits all
# the time.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
agent_start a && agent_start b && settle
client_start
client_check 'two agents start at once'

orders=(server mount agent host 'mount agent server')
test -z "${SOAK-}" || orders+=('server mount agent' 'agent server mount' 'server agent mount'
    'mount server agent' 'agent mount server')
for order in "${orders[@]}"; do
    victim=$primary server=$(part_of "$primary" server)
    mapfile -t ids < <(for part in $order; do part_of "$victim" "$part"; done)
    for id in "${ids[@]}"; do
        kill -KILL "$id" 2>/dev/null
        test "$order" = host || sleep 0.05
    done
    wait_for 60 ended "$server"
    client_check "killed: $order"
    revive "$victim" && settle
done
server=$(part_of "$primary" server)
ends_without_clients() {
    pgrep -fP "$server" "postgres postgres ${net_of[core]}" | xargs -r kill
    ended "$server"
}
kill -TERM "$server"
ok "a smart shutdown doesn't wait for the agent" wait_for 120 ends_without_clients
client_check '... another server takes over' && settle

# While a transaction has so many subtransactions, a standby that starts accepts no connections.
subtransactions() {
    spawn ask any "do 'begin for n in 1..70 loop
        begin insert into acked values (-n); exception when others then end;
        end loop; perform pg_sleep(100); end'"
    wait_for 60 holds any "count(*) = 1 from pg_stat_activity where wait_event = 'PgSleep'"
    ask any checkpoint
}

for part in server mount host; do
    victim=${standbys[0]} server=$(part_of "$victim" server)
    signal_part KILL "$victim" $part
    wait_for 60 ended "$server" && goes_on && revive "$victim"
    ok "the standby's $part is killed: it comes back" wait_for 120 holds "$victim" true
    settle
done

for step in fenced caught-up sealed 'sealed, and its branch is deleted' renamed; do
    victim=$primary heir=${standbys[0]}
    end_process KILL "${agent[$heir]}"
    PAGEFS_FAILPOINT=ha-${step%,*} agent_start "$heir"
    settle
    [[ $step != *deleted ]] || subtransactions
    signal_part KILL "$victim" host
    wait_for 120 ended "${agent[$heir]}" || hosts_fail "$step: it goes on"
    [[ $step != *deleted ]] || quietly pagefs branch delete -V "$v" "main-standby-$heir"
    agent_start "$heir"
    client_check "the agent dies when it has $step"
    agent_start "$victim" && settle
done

few_stores() {
    pagefs status -j "$v" | jq -e '.followed[] | select(.name == "main").stores | 1 < . and . <= 8'
}
ok 'after all these, a read searches few stores' wait_for 120 few_stores

victim=${standbys[0]} server=$(part_of "${standbys[0]}" server)
ask "$victim" 'select pg_wal_replay_pause()' >"$T/.out"
ok 'a standby that has stopped replaying is replaced' wait_for 180 ended "$server"
wait_for 120 holds "$victim" true && settle

# ---- promoted by hand ----------------------------------------------------------------------------

victim=${standbys[0]}
fails 2 'connection to server' 'a standby that is promoted by hand ends' \
    ask "$victim" 'select pg_promote()'
ok '... and says why' wait_for 60 grep 'only be promoted by pagefs' "$T/$victim.log"
wait_for 120 holds "$victim" true && settle
rm "$T/$victim/data/pagefs.replica" && ask "$victim" 'select pg_promote(false)' >"$T/.out"
kept() { pagefs branch list -HV "$v" | grep main-promoted-by-hand; }
ok '... one that is forced is stopped, and its branch is kept' wait_for 60 kept
settle
signal_part KILL "$primary" host
client_check '... their successor takes over'

# A host that hands over lets others go first for two timeouts, but only that once.
agent_start "$primary" --timeout 1h && settle
for way in there back 'there again'; do
    ok "a switch-over, $way" timeout 180 pagefs ha switch-over "$T/$primary"
    settle
done
done_testing
