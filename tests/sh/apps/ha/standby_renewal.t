#!/bin/bash
# tier: full
# What the renewal of an agent's standby waits for, and what it keeps.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
quietly pagefs cert volume "$certs" compute '*' --role compute
certificate=${certificate//writer./compute.}
fails 2 'renew-after takes' 'a wrong age' pagefs ha run pagefs://127.0.0.1:1 "$T/a" --renew-after x
agent_start a && settle
agent_start b --renew-after 1s && settle
client_start
waits() { ok "$1" wait_for 40 status_has b "isn't renewed yet: .*$2" || hosts_fail "$1"; }
end_sessions() {
    quietly ask b "select pg_terminate_backend(pid) from pg_stat_activity
        where application_name = 'reader'"
}
reader=("${mount_in[@]}" "$PGBIN/psql" "host=${net_of[b]} application_name=reader" -Xq)

ask b "alter system set work_mem = '7MB'"
ask a "alter system set work_mem = '9MB'"
spawn "${reader[@]}" -c 'select pg_sleep(600)'
wait_for 60 holds b "count(*) = 1 from pg_stat_activity where wait_event = 'PgSleep'"
server=$(part_of b server)
make_due
waits 'a running query puts it off' 'a query'

echo 'work_men = 1' >>"$T/b/data/postgresql.conf"
end_sessions
waits '... and so does a configuration that would not start' 'Postgres refuses'
is "$(part_of b server)" "$server" '... while the old standby keeps running'

redo=$(ask a 'select pg_current_wal_lsn()')
before=$(renewals b)
sed -i /work_men/d "$T/b/data/postgresql.conf"
ok 'then it is renewed' wait_for 60 is_renewed b "$before" || hosts_fail 'no renewal'
settle
ok '... after a checkpoint' holds b "redo_lsn >= '$redo' from pg_control_checkpoint()"
outputs '... with its own settings' 7MB ask b 'show work_mem'
ok '... and the old branch goes' wait_for 30 has_only main-standby-b
client_check 'after a renewal'

make_due
says 'a: primary' 'a rolling restart while it is due' in_net a pagefs ha restart "$T/a"
settle
outputs "... gives it the primary's settings" 9MB ask b 'show work_mem'
done_testing
