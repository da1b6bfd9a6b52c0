#!/bin/bash
# tier: full
# A standby can be followed, but doesn't tell whether its primary has stopped for good.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'max_slot_wal_keep_size = 200MB' 'wal_keep_size = 64MB'
second=$(free_port) host=postgresql://app:$secret@127.0.0.1
as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$T/plain/second" -c fast -NR &&
    pg_start "$T/plain/second" "$second" || bail 'no standby'

# A base backup that takes minutes.
mkdir "$T/slow" && ln -s "$PGBIN"/* "$T/slow" && rm "$T/slow/pg_basebackup"
printf '#!/bin/sh\nexec %q --max-rate=32k "$@"\n' "$PGBIN/pg_basebackup" >"$T/slow/pg_basebackup"
chmod 755 "$T/slow" "$T/slow/pg_basebackup"
streams() {
    answers "$second" "select count(*) from pg_stat_replication where state = 'streaming'" "$1"
}
spawn pagefs follow --pg-bindir "$T/slow" "$host:$second" "$m"
first=$!
wait_for 120 streams 2 && end_process KILL "$first"
ok 'a copy that is killed stops streaming WAL' wait_for 60 streams 0
ok 'it follows a standby' follow "$host:$second"

pg_stop "$prod" && pg_stop "$T/plain/second"
pg_start "$prod" "$port" && sql "$port" 'create table late as select 7'
fails 1 'is a standby' "... but isn't promoted" pagefs pg promote main --port "$second"
fails 1 'for logical followers.*pg promote' '... nor cut over' pagefs cutover "$m"
tells 0 ":$second is another server, drop the replication slot" 'it changes to the primary' \
    follow "$host:$port"
catches_up && pg_stop "$prod"
says 'as the primary' '... and is promoted then' pagefs pg promote main --port "$port"
adopt "$(head -n1 "$m/data/postmaster.pid")"
is "$(sql "$port" 'table late')" 7 '... with all commits'
quietly pagefs pg stop main
done_testing
