#!/bin/bash
# tier: integration
# pagefs ha as an operator uses it: three hosts, HAProxy, a fail-over and switch-overs; and what has
# to go on across them: further standbys, the archive, settings, the past.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres
need haproxy curl

hosts_up a b c || bail 'no cluster'
fails 2 'must be on pageservers' 'a volume in a directory' pagefs ha run "$v" "$T/a"
fails 1 'no branch .mian' 'a wrong branch' \
    in_net a pagefs ha run "pagefs://$ps_address" "$T/a" -o "$certificate" -b mian
fails 1 'no agent runs' 'no agent' pagefs ha status "$T/a"
pagefs snapshot create -V "$v" base >"$T/.out"
pagefs branch protect -V "$v" main >"$T/.out"
agent_start a && settle
agent_start b && agent_start c && settle
client_start
client_check 'three hosts'
# An agent knows of no writer while the safekeepers are slow to answer it.
shows() { test "$(pagefs ha status "$T/b")" = "$1"; }
ok 'status' wait_for 60 shows 'b: standby, streaming; branch main is written at 10.9.0.2'
outputs 'a cluster with its own rules is left alone' '' \
    ask a "select rolname from pg_roles where rolname ~ 'pagefs'"
not_ok '... and so are its rules' grep pagefs "$T/a/data/pg_hba.conf"
fails 1 'runs for .* already' 'a second agent' pagefs ha run "pagefs://$ps_address" "$T/a"

sed 's/db1/10.9.0.2/g; s/db2/10.9.0.3/g; s/db3/10.9.0.4/g' \
    "$top/packaging/failover/haproxy.cfg" >"$T/haproxy.cfg"
spawn "${mount_in[@]}" haproxy -db -f "$T/haproxy.cfg"
proxied() { wait_for 60 holds core "inet_server_addr() = '${net_of[$primary]}'"; }
ok 'HAProxy leads to the primary' proxied

# The agents must follow, or they have no quorum for the fail-over below.
sk_make 4 "${net_of[core]}:5464" core && sk_start 4 --reserve 64M
ok 'a safekeeper is replaced' pagefs safekeeper replace 1 "${sk_address[4]}" -V "$v"
sk_kill 1 && sk_kill 2

# ---- a fail-over to standbys that lack commits, while the archive lags ---------------------------

ask a "alter system set work_mem = '7MB'"
touch "$T/archive/away"
ask a 'create table sent as select generate_series(1, 30000)'
wait_for 60 holds b 'count(*) = 30000 from sent'
ask a 'select pid from pg_stat_replication' | xargs kill -STOP
ask a 'create table unsent as select generate_series(1, 30000)'
wal=$(ask a 'select pg_current_wal_lsn()')
sleep 0.2 && goes_on && moment=$(now) && sleep 0.2
ask a 'select pg_switch_wal(); delete from unsent where generate_series > 7' >"$T/.out"
fails 1 'does not exist' 'a standby lacks commits' ask b 'table unsent'
starts() { ask b 'select pg_postmaster_start_time()' && ask c 'select pg_postmaster_start_time()'; }
before=$(starts)
signal_part STOP c agent
signal_part KILL a host
rm "$T/archive/away"
client_check 'the host is killed'
# The other standby comes late: by then a checkpoint could have removed the WAL that it lacks.
wait_for 60 holds b "count(*) = 0 from pg_ls_archive_statusdir() where name ~ 'ready'"
ask b checkpoint
signal_part CONT c agent
sk_start 2 --reserve 64M
settle
is "$(ask any 'select count(*) from unsent')" 7 '... the rest was read from the volume'
ok '... the other standby follows' wait_for 60 holds "${standbys[0]}" 'count(*) = 7 from unsent'
is "$(starts)" "$before" '... neither was restarted'
is "$(ask any 'show work_mem')" 7MB "... the primary's settings are there"
ok '... HAProxy follows' proxied
says 'role\{role="primary"\} 1.*takeovers_total 1' '... metrics' \
    in_net core curl -s --noproxy '*' "${net_of[$primary]}:8008/metrics"
json '.branches[] | select(.name == "main") | [.id > 1, .default, .protect]' '[true,true,true]' \
    '... its branch is main now' pagefs branch list -jV "$v"
# This takes a minute.
ok '... and it stops keeping WAL for late standbys' wait_for 120 holds b \
    "count(*) = 0 from pg_replication_slots where slot_name = 'pagefs_rejoin'"

# ---- switch-overs --------------------------------------------------------------------------------

started_at() { ask "${standbys[0]}" 'select pg_postmaster_start_time()'; }
before=$(started_at)
agent_start a --node "${standbys[0]}"
complains() { [[ $(pagefs ha status "$T/a" 2>&1) = *'another --node'* ]]; }
ok "an agent with another's name says so" wait_for 60 complains
end_process TERM "${agent[a]}"
goes_on
is "$(started_at)" "$before" '... and leaves its standby alone'

agent_start a && settle
fails 1 "isn't the primary" 'a switch-over on the wrong host' pagefs ha switch-over "$T/a"
before=$(ask a 'select pg_postmaster_start_time()')
ask any 'select pid from pg_stat_replication' | xargs kill -STOP
goes_on && signal_part STOP "$primary" host
accepted() {
    run in_net a pagefs ha switch-over --here "$T/a" && [[ $err != *"isn't ready"* ]]
}
wait_for 10 accepted # it needs to know the writer, too; after the timeout this would prove nothing
ended_with 0 '^a: primary' "$out" 'switch-over --here, from a host that hangs'
is "$(ask a 'select pg_postmaster_start_time()')" "$before" '... the standby did not wait for it'
signal_part CONT "$primary" host
settle
ask a 'set synchronous_commit = off; create table hasty ()'
echo 'work_men = 1' >>"$T/a/data/postgresql.conf"
fails 1 'primary keeps running' 'no switch-over with a wrong setting' \
    timeout 60 pagefs ha switch-over "$T/a"
sed -i '$d' "$T/a/data/postgresql.conf"
quietly pagefs pg keep-warm main -V "$T/a" --wal 1G
says '^a: standby, streaming' 'switch-over' pagefs ha switch-over "$T/a"
client_check 'switch-overs'
settle
ok '... nor one that was not synced' ask any 'table hasty'
is_warm() { [[ $(pagefs pg list -V "$T/$primary") = *'kept warm'* ]]; }
ok '... the new primary is kept warm, as the old one was' wait_for 60 is_warm
quietly pagefs pg keep-warm main -V "$T/$primary" --off

# ---- the past, and the archive -------------------------------------------------------------------

past() { in_net core pagefs psql -V "$T/$primary" "main@$1" -Atc 'select count(*) from unsent'; }
outputs "a time before the fail-overs shows the primary's state" 30000 past "$moment"
outputs '... so does a position in the WAL' 30000 past "pg:$wal"

client_stop
ask any 'create table last ()'
last=$(ask any 'select pg_walfile_name(pg_switch_wal())')
ok 'the archive goes on' wait_for 120 holds any "last_archived_wal >= '$last' from pg_stat_archiver"
cp -a "$T/$primary/.pagefs/snapshots/base/data" "$T/restored"
rm "$T/restored"/pg_wal/0* && touch "$T/restored/recovery.signal"
echo "restore_command = 'cp $T/archive/%f %p'" >>"$T/restored/postgresql.conf"
port=$(free_port)
pg_start "$T/restored" "$port" archive_mode=off listen_addresses= fsync=off
ok '... without a gap, over all timelines' wait_for 120 sql "$port" 'table last'
pg_stop "$T/restored" immediate

# ---- the end, and a restore ----------------------------------------------------------------------

for host in "${standbys[@]}" "$primary"; do
    kill "${agent[$host]}" && wait_for 120 ended "${agent[$host]}"
done
outputs 'agents leave no mount' '' mounts_below "$T"
unlike "$(pagefs branch list -HV "$v")" standby '... and no branch'
pagefs branch unprotect -V "$v" main >"$T/.out"
ok 'a restore to before the fail-overs' pagefs branch restore -V "$v" main --to "main@$moment"
agent_start a && agent_start b && settle
is "$(ask any "select count(*), pg_walfile_name(pg_current_wal_lsn()) > '$last' from unsent")" \
    '30000|t' '... goes on in a new timeline'
done_testing
