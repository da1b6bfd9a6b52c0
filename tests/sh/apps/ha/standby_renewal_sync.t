#!/bin/bash
# tier: full
# Standbys are renewed one at a time, and never while commits would wait for them.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b c || bail 'no cluster'
agent_start a --set 'synchronous_standby_names=*'
wait_for 120 holds a true
agent_start b --renew-after 1s --end-idle-sessions && settle
make_due
ok 'the only synchronous standby stays' wait_for 40 status_has b 'commits would wait' ||
    hosts_fail 'no refusal'

# As `pagefs ha restart` does; this lets both standbys ask at about the same time.
spawn "${mount_in[@]}" "$PGBIN/psql" "host=${net_of[a]} application_name='pagefs maintenance'" \
    -Xqc 'select pg_sleep(600)'
agent_start c --renew-after 1s --end-idle-sessions && settle
make_due
ok 'none is renewed during a rolling restart' wait_for 40 status_has c 'restart. is running'

ask a 'create unlogged table gaps ()'
spawn "${mount_in[@]}" "$PGBIN/psql" "host=${net_of[a]}" -Xqc "set synchronous_commit = off" \
    -c "do 'begin loop
        insert into gaps select from pg_stat_replication where sync_priority > 0
            having count(*) = 0;
        commit;
        perform pg_sleep(0.02);
    end loop; end'"
watcher=$!
quietly ask a "select pg_terminate_backend(pid) from pg_stat_activity
    where application_name = 'pagefs maintenance'"
ok 'with two, one is renewed' wait_for 90 is_renewed b
ok '... and the other' wait_for 90 is_renewed c
ok '... while the primary is watched' alive "$watcher"
outputs '... and always has a standby' 0 ask a 'select count(*) from gaps'
done_testing
