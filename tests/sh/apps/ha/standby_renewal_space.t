#!/bin/bash
# tier: full
# An agent's standby stays small, and doesn't keep what its primary has dropped.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

hosts_up a b || bail 'no cluster'
agent_start a --set archive_mode=off --set max_wal_size=8MB --set min_wal_size=2MB && settle
agent_start b --renew-after 2s && settle
stored() { # by a branch, in KiB
    pagefs tree -V "$v" -j |
        jq --arg name "$1" '.sizes[] | select(.name == $name).unique_bytes / 1024 | floor'
}
collect() { ask a checkpoint && quietly pagefs gc -V "$v"; }
is_small() { collect && test "$(stored main-standby-b)" -lt $(($(stored main) / 10)); }

ask a 'create table prices as select n, (select string_agg(md5(n || $$.$$ || i), $$$$)
    from generate_series(1, 30) i) from generate_series(1, 3000) n'
goal=$(ask a "select pg_current_wal_lsn() - '0/0' + 10 * pg_database_size('postgres')")
until holds a "pg_current_wal_lsn() - '0/0' > $goal"; do
    ask a 'vacuum full prices' || bail 'no writes'
done
# Over 20,000 KiB that can't be compressed.
ask a 'create table old as select array(select random() + 0 * n from generate_series(1, 200))
    from generate_series(1, 15000) n'
wait_for 60 holds b 'count(*) > 0 from old'
ok 'after ten times its size in writes, the standby has under a tenth' wait_for 60 is_small
diag "the primary stores $(stored main) KiB, and the standby $(stored main-standby-b)"

# A standby that small has the table in its base. The pageserver keeps each state that a mount has
# read for a minute, so this takes a few minutes.
ask a 'drop table old'
quietly pagefs retention -V "$v" --time 1s
is_freed() { sleep 4 && collect && test "$(stored main)" -lt 20000; }
ok 'a dropped table is freed after the retention' wait_for 400 is_freed
diag "the primary stores $(stored main) KiB"

# A renewal for its size may have come first. Then the base of the next standby expires.
has_expired() { grep 'renewing.*no longer needs' "$T/b.log" || { sleep 4 && collect && false; }; }
ok 'a standby is renewed when its base has expired' wait_for 400 has_expired ||
    diag "$(grep -v role: "$T/b.log")"
done_testing
