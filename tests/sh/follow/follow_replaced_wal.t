#!/bin/bash
# tier: full
# A standby replaces a segment that it has streamed in part by the archive's copy, and has neither
# in between. The points around that step are exact all the same.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../follow.sh"

production 'autovacuum = off'
quietly follow --restore-command "cp $T/archive/%f %p" \
    "postgresql://app:$secret@127.0.0.1:$port/postgres" || bail 'no follower'
set_price() { sql "$port" "update item set price = $1"; }
price_at() { at "main@$1" 'select max(price) from item'; }

for statement in 'select' 'checkpoint'; do
    archive_all && quietly sql "$port" "$statement" && set_price 100 && catches_up &&
        quietly pagefs follow --pause "$m" || bail 'no pause'
    streamed=$(now)
    set_price 200
    archived=$(now)
    set_price 300
    archive_all && quietly follow && catches_up || bail "it doesn't catch up"
    outputs "a segment with a $statement: the last streamed commit" 100 price_at "$streamed"
    outputs '... and the first from the archive' 200 price_at "$archived"
done
done_testing
