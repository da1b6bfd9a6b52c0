#!/bin/bash
# tier: quick
# sanitizers: address
# A logical follower confirms no position to its source that it could lose in a power cut. The
# source never sends those changes again.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/power.sh"

has_confirmed() {
    answers "$port" "select confirmed_flush_lsn >= '$1' from pg_replication_slots" t
}

production 'wal_level = logical'
url=postgresql://app:$secret@127.0.0.1:$port/postgres
use disk/m
quietly follow --logical --unbounded-slot "$url" || bail 'no follower'
server=$(head -n1 "$m/data/postmaster.pid") daemon=$(daemon_pid "$m.pagefs")
supervisor=$(awk '$1 == "PPid:" { print $2 }' "/proc/$daemon/status")
grep -qF "$m" "/proc/$supervisor/cmdline" || bail 'the mount has no supervisor'

# Or the follower's server would soon flush its commits by itself.
kill -STOP "$(in_follower "select pid from pg_stat_activity where backend_type = 'walwriter'")"
transfer
wait_for 120 has_confirmed "$(sql "$port" 'select pg_current_wal_lsn()')"
end_process KILL "$(agent)" "$supervisor" "$daemon"
pg_kill9 "$server"
umount -l "$m"
cut_power

transfer
ok 'it resumes, with its password' follow || bail 'no follower'
ok '... and equals its source' equals_source
not_ok '... without copying a table again' grep -iE 'stale|copying' "$m.follow/log"
quietly follow --pause
done_testing
