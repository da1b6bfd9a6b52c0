#!/bin/bash
# tier: full
# Mistakes that a follower has seen are taken back on its source, and on no other server.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB'
url=postgresql://app:$secret@127.0.0.1:$port/postgres other=$(free_port)
undo() { pagefs pg undo "$xid" --apply --on "$url" "$@"; }
sql "$port" 'grant create on schema public to app'
pg_start "$T/plain/base" "$other" archive_mode=off || bail 'no copy'
refuses_copy() {
    fails 1 "isn't the server that main follows" 'a copy of production is refused' \
        undo --on "host=$PGSOCKETS port=$other user=postgres"
}

quietly follow --logical "$url"
undoes_on_source
sql "$port" 'truncate item restart identity' && xid=$(last_xid truncate)
refuses_copy
ok 'a TRUNCATE is taken back through logical replication' undo
is "$(sql "$port" 'insert into item (price) values (0) returning id')" 11 '... with its sequence'
sql "$port" 'update item set price = -1' && xid=$(last_xid update)
for price in 5 -1; do sql "$port" "update item set price = $price where id = 2"; done
fails 1 "can't be skipped" 'a conflict that only the follower sees' undo --on-conflict skip
ok '... can be left out' undo --where 'id <> 2'
says 'on the source of main' 'pg recover' \
    pagefs pg recover "main@before-xid:$xid" -t item --as earlier --on "$url"
is "$(sql "$port" 'table item except table earlier')" '2|-1|1' '... reaches production too'
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"

m=$T/physical
export PAGEFS_VOLUME=$m
quietly follow "$url"
xid=$(sql "$port" 'alter table item drop price; select txid_current()')
sql "$port" 'update item set stock = 0'
refuses_copy
ok 'a migration is taken back through streaming' undo
is "$(sql "$port" 'select sum(price), sum(stock) from item')" '52|0' '... and later work stays'
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$T/plain/base" && pg_stop "$prod"
done_testing
