#!/bin/bash
# pagefs ha on a branch of production, on production's own host.
# tier: full
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver

port=$(free_port) other=$(free_port) m=$T/prod
served_plain_up && elsewhere prod branch=main && pg_init "$m/data" -N --wal-segsize=1 &&
    install -do postgres "$m/space" "$T/host" || bail 'no cluster'
printf '%s\n' >>"$m/data/postgresql.conf" 'shared_buffers = 8MB' 'archive_mode = on' \
    "archive_command = 'true'"
pg_start "$m/data" "$port" &&
    quietly sql "$port" "select pg_create_physical_replication_slot('standby', true); checkpoint" &&
    quietly pagefs branch create plain -V "$m" &&
    sql "$port" "create tablespace space location '$m/space'" &&
    sql "$port" 'create table t tablespace space as select 1; checkpoint' &&
    quietly pagefs branch create shared -V "$m" || bail 'no production'

agent_on() {
    spawn pagefs ha run "pagefs://$ps_address" "$T/host" --branch "$1" --cold --timeout 20s \
        -o "local=$T/host.state,log=$T/host.log" --set "port=$other"
    agent=$!
}
commits() { sql "$other" 'select txid_current()'; }
refuses() { grep "pg_tblspc/[0-9]* leads to $m/space" "$T/spawn.$agent.log"; }
has_decided() { refuses || commits; }

agent_on shared
wait_for 120 has_decided
ok "no copy runs on production's tablespace" refuses
end_process TERM "$agent"

agent_on plain
wait_for 120 commits
outputs "a copy has neither production's archive nor its slots" 'off|0' \
    sql "$other" "select current_setting('archive_mode'), count(*) from pg_replication_slots"
quietly sql "$other" "select pg_create_physical_replication_slot('own', true)"
end_process TERM "$agent"
agent_on plain
wait_for 120 commits
outputs '... but keeps its own' own sql "$other" 'select slot_name from pg_replication_slots'
end_process TERM "$agent"

pg_stop "$m/data" immediate && umount_vol "$m"
done_testing
