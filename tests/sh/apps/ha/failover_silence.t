#!/bin/bash
# tier: full
# pagefs ha with hosts that say nothing: paused, cut off, or slow. The timeout is short, so a busy
# machine may cause further fail-overs, which must do no harm either.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
timeout=4s connect_s=2
agent_start a && agent_start b && settle
client_start

# A client that stays with the old primary, and commits when the other host has taken over.
linger() {
    rm -f "$T"/linger.*
    spawn in_net "$victim" "$PGBIN/psql" -Xh "$T/$victim.run" \
        -c "\\! touch $T/linger.waits; until test -e $T/linger.go; do sleep 0.1; done" \
        -c 'insert into acked values (-1)'
    lingerer=$!
    wait_for 60 test -e "$T/linger.waits"
}
was_refused() {
    ! wait "$lingerer" && cat "$T/spawn.$lingerer.log" &&
        grep -qE 'ERROR|FATAL|PANIC|server closed|to server was lost' "$T/spawn.$lingerer.log"
}
has_moved() { holds any "pg_postmaster_start_time() <> '$since'"; }
is_halted() { ! ps -o stat= -p "$1" | grep -q '^[RSD]'; }
moved() { wait_for 180 has_moved || hosts_fail 'no other server takes over'; }

for trouble in 'host is paused' 'host is cut off' 'mount is paused' 'server hangs'; do
    victim=$primary server=$(part_of "$primary" server)
    since=$(ask "$victim" 'select pg_postmaster_start_time()')
    linger
    case $trouble in
    *off) cut_off "$victim" ;;
    *hangs) kill -STOP "$server" ;;
    *) signal_part STOP "$victim" "${trouble%% *}" ;;
    esac
    moved
    test "$trouble" != 'host is cut off' ||
        ok 'the host that is cut off answers nothing by then' is_halted "$server"
    touch "$T/linger.go"
    client_check "the $trouble"
    test "$trouble" != 'host is paused' || signal_part CONT "$victim" host
    ok '... the old server is stopped' wait_for 120 ended "$server"
    ok '... and has acknowledged nothing more' was_refused
    join_again "$victim"
    settle
done

server=$(part_of "$primary" server)
sk_kill 1 && sk_kill 2
ok 'without a quorum of safekeepers, the primary is stopped' wait_for 120 ended "$server"
ok '... and was paused before' grep -q 'pausing the server' "$T/$primary.log"
sk_start 1 --reserve 64M && sk_start 2 --reserve 64M
client_check '... they are back'
settle

victim=$primary
# Its replay waits for a lock, for as long as this session lives.
ask "${standbys[0]}" "alter system set max_standby_streaming_delay = -1"
ask "${standbys[0]}" 'select pg_reload_conf()' >"$T/.out"
ask "$primary" 'create table held ()'
wait_for 60 holds "${standbys[0]}" "to_regclass('held') is not null"
spawn ask "${standbys[0]}" 'lock held in access share mode; select pg_sleep(3600)'
wait_for 60 holds "${standbys[0]}" "count(*) = 1 from pg_stat_activity where wait_event = 'PgSleep'"
ask "$primary" 'drop table held'
wait_for 60 holds "${standbys[0]}" \
    "count(*) = 1 from pg_stat_activity where wait_event_type = 'Lock'"
goes_on
signal_part KILL "$victim" host
client_check 'the standby is too slow'
ok '... the branch itself is used' grep -q 'too slow' "$T/${standbys[0]}.log"

agent_start "$victim" --cold && settle
# This is what a server leaves if it is killed while it removes a temporary slot.
mkdir "$T/$primary/data/pg_replslot/half_gone" && sync "$T/$primary/data/pg_replslot"
signal_part KILL "$primary" host
client_check 'there is no standby, and a slot is half removed'
settle
ps_kill && sk_kill 1 && signal_part KILL "$primary" mount && sleep 2 && ps_start
client_check 'the mount dies while the pageserver and a safekeeper are away'
settle
fails 1 'no other host' 'a switch-over with nobody to take over' pagefs ha switch-over "$T/$primary"
client_check '... it is back'
done_testing
