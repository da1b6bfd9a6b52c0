#!/bin/bash
# tier: full
# A standby isn't stopped for a fresh one that would admit no clients.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
agent_start a && settle
agent_start b --renew-after 1s --end-idle-sessions && settle
hba=$T/b/data/pg_hba.conf
cp "$hba" "$T/hba"
has_decided() { tail -n "+$from" "$T/b.log" | grep -e "$1" -e 'renewing the'; }
stays() { # NAME REASON
    wait_for 90 has_decided "$2" || hosts_fail "$1"
    ok "$1" test -z "$(has_decided 'renewing the')" || hosts_fail 'it was stopped'
}

echo 'local all all trusty' >>"$hba"
from=$(wc -l <"$T/b.log")
make_due
stays 'the standby stays if pg_hba.conf has a mistake' 'could not load'
echo 'local all all reject' >"$hba"
stays '... or keeps the agent out' 'rejects connection'
echo "shared_preload_libraries = 'absent'" >>"$T/b/data/postgresql.conf"
cp "$T/hba" "$hba"
stays '... or a library is missing' absent

spawn "${mount_in[@]}" "$PGBIN/psql" "host=${net_of[a]}" -Xqc "do 'begin
    for i in 1..100 loop
        begin insert into acked values (i); exception when others then end;
    end loop;
    perform pg_sleep(600);
end'"
sleeper="from pg_stat_activity where wait_event = 'PgSleep'"
wait_for 60 holds a "count(*) = 1 $sleeper"
sed -i /absent/d "$T/b/data/postgresql.conf"
stays '... or a transaction has many subtransactions' 'admits no clients'
ok '... and the trial leaves no branch' wait_for 30 has_only main-standby-b

quietly ask a "select pg_terminate_backend(pid) $sleeper"
ok 'then it is renewed' wait_for 90 is_renewed b || hosts_fail 'no renewal'
done_testing
