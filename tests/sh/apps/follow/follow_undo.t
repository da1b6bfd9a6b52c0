#!/bin/bash
# tier: full
# Mistakes that a follower has seen are taken back on its source, and on no other server.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB' 'max_prepared_transactions = 1'
url=postgresql://app:$secret@127.0.0.1:$port/postgres other=$(free_port)
undo() { pagefs undo "$xid" --apply --on "$url" "$@"; }
sql "$port" 'grant create on schema public to app; set role app;
    create table visit as select generate_series(1, 2) n;
    create unlogged table stale as table visit;
    alter table visit replica identity full;
    create table tree (id int primary key, up int references tree);
    insert into tree values (1, null), (2, 1)'
pg_start "$T/plain/base" "$other" archive_mode=off || bail 'no copy'
refuses_copy() {
    fails 1 "isn't the server that main follows" 'a copy of production is refused' \
        undo --on "host=$PGSOCKETS port=$other user=postgres"
}

quietly follow --logical "$url"
quietly pagefs follow --pause "$m"
began=$(date +%s%N)
sql "$port" 'delete from visit where n = 2'
ended=$(date +%s%N) until=$(now)
quietly follow && catches_up
json "[.transactions[] | .time_ns > $began and .time_ns < $ended]" '[true]' \
    "pg log has only production's commits, with its times" \
    pagefs pg log --since -1h --until "$until" --json
says 'visit' '--since may be before the first copy' pagefs undo --since -1h
xid=$(pagefs pg log -H | cut -f2) short=$((xid % 2 ** 32))
fails 1 "production's XIDs" "an XID that may be production's is refused" pagefs undo "$short"
fails 1 "production's XIDs" '... among several' pagefs undo "$xid" "$short"
fails 1 "production's XIDs" '... and in a point' pagefs ls "main@before-xid:$short"
sql "$port" 'insert into visit values (2)'
undoes_on_source
sql "$port" 'truncate item restart identity' && xid=$(last_xid truncate)
refuses_copy
ok 'a TRUNCATE is taken back through logical replication' undo
is "$(sql "$port" 'insert into item (price) values (0) returning id')" 11 '... with its sequence'
sql "$port" "begin; select from txid_current(); prepare transaction 'old'"
sql "$port" 'update item set price = -1; delete from visit' && xid=$(last_xid update)
fails 1 'conflicts: 11' "rows aren't skipped for an old open transaction" undo --on-conflict skip
sql "$port" 'delete from tree where id = 2' && sql "$port" 'update tree set up = 1' && catches_up
leaf=$(pagefs pg log -H -k delete -t tree | tail -n1 | cut -f2)
xid=$leaf says 'tree +1 ' '... but the follower shows that a parent is the same row' undo
sql "$port" "rollback prepared 'old'"
fails 1 'divide the rows with --where' 'batches are refused' undo --batch 1
ok 'some rows without a key come back' undo -t visit --where 'n = 1'
fails 1 'already taken back in table public.visit' '... only once' undo -t visit --where 'n < 3'
for price in 5 -1; do sql "$port" "update item set price = $price where id = 2"; done
fails 1 "can't be skipped" 'a conflict that only the follower sees' undo -t item --on-conflict skip
ok '... can be left out' undo -t item --where 'id <> 2'
says 'on the source of main' 'pg recover' \
    pagefs pg recover "main@before-xid:$xid" -t item --as earlier --on "$url"
is "$(sql "$port" 'table item except table earlier')" '2|-1|1' '... reaches production too'
is "$(pagefs pg recover "main@before-xid:$xid" -t stale --as old --on "$url" 2>&1 |
    grep -c "public.stale (copied once")" 1 '... and says if a table was only copied'

# meanwhile SQL [OPTION…]: production runs that between the rehearsal and the real run.
meanwhile() {
    printf '#!/bin/sh\n%s\n' "'$PGBIN/psql' -Xq '$url' -c '$1'" >"$T/check" && chmod +x "$T/check"
    undo --check-command "$T/check" "${@:2}"
}
sql "$port" 'delete from tree where id = 2' && catches_up
xid=$(pagefs pg log -H -k delete -t tree | tail -n1 | cut -f2)
fails 1 'of public.tree may just have been replaced' 'a parent is replaced during the undo' \
    meanwhile 'delete from tree; insert into tree values (1)'
sql "$port" 'update item set price = -7 where id = 3' && xid=$(last_xid update)
says 'item +0 +1 ' 'with keep, a changed row may be busy' \
    meanwhile 'update item set stock = 77 where id = 3' --on-conflict keep
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"

m=$T/physical
export PAGEFS_VOLUME=$m
quietly follow "$url"
xid=$(sql "$port" 'alter table item drop price; select txid_current()')
sql "$port" 'update item set stock = 0'
refuses_copy
ok 'a migration is taken back through streaming' undo
is "$(sql "$port" 'select sum(price), sum(stock) from item')" '52|0' '... and later work stays'
quietly pagefs follow --pause "$m"
xid=$(sql "$port" 'delete from visit; select txid_current()')
fails 1 "latest commits don't reach main" "--on doesn't wait for ever for a stopped follower" undo
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$T/plain/base" && pg_stop "$prod"
done_testing
