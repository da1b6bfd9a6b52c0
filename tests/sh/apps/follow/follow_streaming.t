#!/bin/bash
# tier: full
# A streaming follower leaves its source unharmed, survives what happens to either, and takes over.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_keep_size = 64MB'
second=$(free_port)
url=postgresql://app:$secret@127.0.0.1:$port,127.0.0.1:$second
slots() { answers "$port" 'select count(*) from pg_replication_slots where not temporary' "$1"; }

set_source "synchronous_standby_names = '*'"
fails 1 'commits would wait' "it doesn't become a synchronous standby" follow "$url"
outputs '... and leaves nothing behind' '' find "$T" -maxdepth 1 -name m -o -name 'm.*'
set_source "synchronous_standby_names = ''"
tells 0 'follows 127.*a temporary replication slot' 'it follows' follow "$url" || bail "$err"
ok "... without a slot that could fill the source's disk" slots 0
ok '... and keeps the password to itself' keeps_secret
set_source "max_slot_wal_keep_size = '200MB'"
ok 'it takes a slot once that has a limit' wait_for 60 slots 1
ok 'a time arrives while the source is idle' catches_up
json '.follower | [.kind, .following, .lag_seconds < 100]' '["streaming",true,true]' 'status' \
    pagefs status --json

# Nothing flushes an asynchronous commit while the WAL writer is stopped.
writer=$(sql "$port" "select pid from pg_stat_activity where backend_type = 'walwriter'")
kill -STOP "$writer"
sql "$port" 'set synchronous_commit = off; update item set stock = 2'
stalled=$(now)
for _ in 1 2 3; do wait_for 60 has_turned "$(date +%s%N)"; done
like "$(at "main@$stalled" 'select min(stock) from item' 2>&1)" '^2$|arrived only up to' \
    "a time hasn't arrived while one of its commits isn't flushed"
kill -CONT "$writer"
wait_for 120 has_arrived "$stalled"
is "$(at "main@$stalled" 'select min(stock) from item')" 2 '... and then it has that commit'
ok 'its mount can be restarted' pagefs restart "$m"

survives_kills
moments_are_exact

pg_stop "$prod" && pg_start "$prod" "$port" max_connections=150
ok 'it follows a higher max_connections' catches_up

quietly pagefs branch create dev && quietly pagefs follow --pause "$m"
fails 1 'follows another server' 'no other server starts on its branch' pagefs pg start main
set_source 'wal_keep_size = 0' && set_source "max_slot_wal_keep_size = '1MB'"
for _ in 1 2 3 4; do archive_all && sql "$port" checkpoint; done
gap=$(now) past=$(at "main@${moments[0]}" "$digest")
set_source "max_slot_wal_keep_size = '200MB'" && set_source "wal_keep_size = '64MB'"
fails 1 'is lost.*--resync' 'a lost slot is named' follow --no-auto-resync
ok '... in the status, too' has_problem 'is lost'
ok '... and one command catches up' follow --resync --auto-resync
is "$(at "main@${moments[0]}" "$digest")" "$past" '... while history stays'
is "$(at dev "$digest")" "$(sql "$port" "$digest")" '... and branches'
fails 1 'arrived only up to' '... but a time in the gap is refused' has_arrived "$gap"

install -d -o postgres "$T/space"
sql "$port" "create tablespace s location '$T/space'" &&
    sql "$port" 'create table far tablespace s as select 7'
wait_for 120 test -e "$m/tablespaces" && transfer && catches_up
is "$(at main 'table far')" 7 'it follows into a new tablespace'

as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$T/plain/second" -c fast -NR \
    -T "$T/space=$T/plain/space" && pg_start "$T/plain/second" "$second" max_connections=150 &&
    wait_for 60 answers "$second" 'select status from pg_stat_wal_receiver' streaming ||
    bail 'no standby'
pg_stop "$prod" && quietly sql "$second" 'select pg_promote()'
prod=$T/plain/second port=$second
transfer
ok "it follows the source's failover" catches_up

fails 1 'still runs' 'no promotion beside the source' pagefs pg promote main
kill_source
fails 1 'crashed or was cut off' '... nor after its crash' pagefs pg promote main
pg_start "$prod" "$port" wal_level=logical && quietly sql "$port" "create unlogged table cache ();
    commit; select pg_create_logical_replication_slot('feed', 'pgoutput')"
transfer && catches_up && transfer
all=$(sql "$port" "$digest")
pg_stop "$prod"
fails 1 'slots.*: feed.*--ignore slots,unlogged' '... nor if it loses slots and unlogged tables' \
    pagefs pg promote main
says 'as the primary' '... but after its shutdown' \
    pagefs pg promote main --port "$port" --ignore slots,unlogged
adopt "$(head -n1 "$m/data/postmaster.pid")"
is "$(sql "$port" "$digest")" "$all" '... with all commits'
ok '... and it takes more' sql "$port" 'insert into far values (8)'
json '[.follower, .problems]' '[null,[]]' '... and no longer follows' pagefs status --json
quietly pagefs pg stop main

echo "shared_preload_libraries = 'pg_of_production'" >>"$m/data/postgresql.conf"
fails 125 'shared_preload_libraries.*postgresql-[0-9]+-of-production' 'a missing library is named' \
    at main 'select 1'
ok 'the volume unmounts' pagefs umount "$m"
ok '... and is clean' pagefs check "$m.pagefs"
done_testing
