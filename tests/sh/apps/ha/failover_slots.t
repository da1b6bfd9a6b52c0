#!/bin/bash
# tier: full
# pagefs ha with a subscription, a replication slot, a synchronous standby, and a delayed one.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres
need curl

hosts_up a b c || bail 'no cluster'
status_has() { [[ $(pagefs ha status "$T/$1") = *$2* ]]; }
health() { in_net core curl -s --noproxy '*' -w '%{http_code}' "${net_of[$1]}:8008/health"; }
set_on() { ask "$1" "alter system set $2" && quietly ask "$1" 'select pg_reload_conf()'; }
inserts() {
    ask "$1" "select count(*) from pg_logical_slot_peek_changes('reader', null, null)
        where data like '%INSERT%'"
}
elsewhere first || bail 'no mount'
echo "create subscription s connection 'host=$T' publication p with (connect = false)" |
    as_postgres "$PGBIN/postgres" --single -D "$T/first/branches/main/data" >"$T/.out" 2>&1
quietly in_net core pagefs pg start main --copy -V "$T/first" \
    --set "unix_socket_directories=$T/a.run"
quietly in_net core pagefs pg stop main -V "$T/first"
ok 'the branch has run as a copy' test -e "$T/first/branches/main/data/pagefs.disconnected"
umount_vol "$T/first"
agent_start a --original --set wal_level=logical && settle
outputs '... and gets its subscriptions back' "host=$T" \
    ask a 'select subconninfo from pg_subscription'
agent_start c --set recovery_min_apply_delay=1h && settle
agent_start b && settle
quietly ask a "select pg_create_logical_replication_slot('reader', 'test_decoding')"
ask a 'insert into acked values (1)'
for _ in 1 2; do quietly ask a 'select pg_switch_wal(); checkpoint'; done
set_on a 'synchronous_standby_names = b'
ask a 'insert into acked values (2)'
wait_for 60 holds b 'count(*) = 2 from acked' && ask b checkpoint

# feature: recovery_min_apply_delay
ok 'a delayed standby shows its lag' wait_for 60 status_has c 'delayed by 3600 s; [1-9]'
says 'main-delayed-c' '... and has a branch that nobody waits for' pagefs branch list -V "$v"

# feature: synchronous replication
fails 1 'keeps running.*synchronous' 'no switch-over that leaves commits waiting' \
    pagefs ha switch-over "$T/a"
fails 1 'keeps running.*synchronous' '... nor one with --here' \
    in_net b pagefs ha switch-over --here "$T/b"
signal_part KILL a host
ok 'after a fail-over, the status says that they do' wait_for 120 status_has b 'commits wait'
ok '... the host is no primary' status_has b 'b: starting'
like "$(health b)" 'no commits.*503' '... and not healthy'
set_on b "synchronous_standby_names = ''"
ok '... until they go on' wait_for 60 status_has b 'b: primary'
like "$(health b)" '200$' '... then it is'

# feature: logical slots
ask b 'insert into acked values (3)'
is "$(inserts b)" 3 'the slot has all changes'
signal_part KILL b host
ok 'the host of the delayed standby takes over last' wait_for 120 status_has c 'c: primary'
is "$(inserts c)" 3 '... with all commits, and the slot'

agent_start a && settle
for _ in {1..20}; do quietly ask c 'select txid_current(), pg_switch_wal()'; done
ask c checkpoint
ok 'a switch-over while the slot lags far behind' \
    in_net a pagefs ha switch-over --here "$T/a"
like "$(<"$T/a.log")" 'giving up the standby: copying' '... does not wait for a copy of its WAL'
is "$(inserts a)" 3 '... and keeps it'
done_testing
