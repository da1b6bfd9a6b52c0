#!/bin/bash
# tier: full
# postgres: each version
# A logical follower has each of its source's commits exactly once, or refuses the time.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB' 'autovacuum = off'
url=postgresql://app:$secret@127.0.0.1:$port/postgres
sql "$port" 'grant create on schema public to app'
as_app 'create table event (id serial primary key, note text); create table visit as select 1 n'
prices='select sum(price) from item'

quietly follow --logical "$url"

# ---- a slot that is moved ------------------------------------------------------------------------

quietly follow --no-auto-resync && catches_up && began=$(now)
as_app 'update item set stock = 3' && catches_up && quietly pagefs follow --pause "$m"
as_app 'update item set price = price * 2' && skipped=$(now)
wait_for 60 move_slots
fails 1 'was moved from.*--resync' 'a slot that was moved forward is noticed' follow
fails 1 'arrived only up to' "... and the time after it doesn't arrive" has_arrived "$skipped"
fails 1 'arrived only up to' "... nor does pg log say that it was quiet" \
    pagefs pg log --since "$skipped"
tells 4 'public.item.*list is incomplete.*--until' '... or that an open-ended list is complete' \
    pagefs pg log --since "$began"
ok '... until the tables are copied again' follow --auto-resync
catches_up
is "$(in_follower "$prices")" 110 '... with the skipped change'
fails 1 'missed that time' '... and the time in between is refused' has_arrived "$skipped"
as_app 'update item set stock = 4' && catches_up
fails 1 'missed that time: it lacks .* from 20' '... also by pg log' \
    pagefs pg log --since "$skipped" --until "$skipped"
fails 1 'missed that time' '... and undo' pagefs undo --since "$skipped" --until "$skipped" -n
tells 4 'has missed.*has missed.*list is incomplete' '... and a list that includes it says so' \
    pagefs pg log --since "$began" -t item
ok '... but not one of a later time' pagefs pg log --since "$(now && catches_up >/dev/null)"
for since in "$began" "$skipped"; do
    fails 1 'missed' "... and no undo reaches into it" \
        pagefs undo --since "$since" -t item --dry-run
done

# ---- a stamped transaction that aborts -----------------------------------------------------------

# Since Postgres 16 that moves the origin. A row that fails has a stamp if it is its transaction's
# last; a kill has to hit the moment between the stamp and the commit.
quietly in_follower 'insert into event values (1)'
as_app "insert into item (price) values (1); insert into event (note) values ('first')"
ok "a transaction whose last row fails isn't lost" equals_source

is_applying() { test "$(in_follower "select count(*) > $1 from event")" = t; }
for round in 1 2 3; do
    before=$(in_follower 'select count(*) from event')
    kill -STOP "$(agent)"
    as_app 'do $$ begin for i in 1..10000 loop insert into event default values; commit; end loop;
            end $$'
    kill -CONT "$(agent)"
    wait_for 60 is_applying "$before"
    if ((round % 2)); then kill_agent; else quietly pagefs follow --pause "$m"; fi
    quietly follow
done
ok '... nor one that is cut short' equals_source

# ---- a large transaction -------------------------------------------------------------------------

peak_kib() { awk '$1 == "VmHWM:" { print $2 }' "/proc/$(agent)/status"; }
before=$(peak_kib)
as_app "insert into event (note) select repeat(E'a\\\\\\t\\n', 1000) from generate_series(1, 20000);
    update visit set n = 3"
catches_up && wait_for 120 has_no_gaps
notes='select count(*), md5(string_agg(md5(note), null order by id)), (table visit) from event'
is "$(in_follower "$notes")" "$(sql "$port" "$notes")" '80 MB in one transaction arrive'
ok '... in little memory' test $(($(peak_kib) - before)) -lt 20000

quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$prod"
done_testing
