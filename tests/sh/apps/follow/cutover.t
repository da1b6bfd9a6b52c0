#!/bin/bash
# tier: full
# postgres: each version
# A cut-over under load brings over all that isn't streamed, and leaves an ordinary original.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"

production "${logical[@]}" "timezone = 'Asia/Tokyo'" 'statement_timeout = 1h' 'max_connections = 77'
quietly sql "$port" "alter role app superuser; create role web login password 'web''s';
    create unlogged table cache (id serial primary key, part text,
        size int generated always as (length(part)) stored);
    insert into cache (part) values ('old');
    create materialized view prices as select id, price, clock_timestamp() from item;
    create unique index on prices (id);
    create table events (day int) partition by list (day); create sequence down increment -1;
    select lo_from_bytea(n, 'old') from generate_series(1, 3) n; create extension pgcrypto"
quietly follow --logical "$url" || bail 'no follower'
trust_locally
quietly sql "$port" "update cache set part = 'new'; insert into cache (part) values ('more');
    refresh materialized view prices; update item set price = price + 1; select nextval('down');
    create table other_events partition of events default; insert into events values (1);
    select lo_unlink(1), lo_put(2, 0, 'new'), lo_create(4), lo_put(lo_create(5), 2097150, 'ab');
    alter large object 5 owner to web; grant select on large object 2 to web;
    comment on large object 4 is 'empty'; comment on role web is 'the site';
    alter role postgres set work_mem = '7MB'; alter role all set lock_timeout = '2h';
    grant execute on function pg_reload_conf to web; revoke all on function crypt from public;
    create publication feed for table item with (publish = 'insert')"
! pg_since 15 || sql "$port" 'grant set on parameter log_statement to web; create schema s;
    create publication few for table item (id, price) where (id > 1);
    create publication whole for tables in schema s'
sql "$port" 'delete from item where id = 10'
old_mistake=$(last_xid delete) earlier=$(now)

life=1
bench_start bank1 -R 200 -D n=0 -D life=1 -D "accounts=$accounts" "${scripts[@]}"
says 'is production.*pause was.*pagefs-postgres@.*nothing was written' \
    'it takes over while clients write' cutover --fence || bail 'no cut-over'
diag "$(grep pause <<<"$out")"
bank_close
port=$new all_moves_there 'the new server'
ok '... and pg_dump finds no difference' dumps_agree
globals() {
    "$PGBIN/pg_dumpall" -g -p "$1" | sed -E "/^.(un)?restrict/d; s/ VALID UNTIL 'inf.*'//"
}
outputs '... nor pg_dumpall, in roles and passwords' "$(globals "$port")" globals "$new"
agrees "a materialized view has the source's rows, however old" 'table prices order by id'
ok '... and can be refreshed' sql "$new" 'refresh materialized view concurrently prices'
agrees "it has the source's settings" \
    'show timezone; show statement_timeout; show lock_timeout; show max_connections'
outputs '... but is durable, writable and analyzed' $'on\non\non\noff\n1' sql "$new" "show fsync;
    show synchronous_commit; show full_page_writes; show default_transaction_read_only;
    select count(*) from pg_stats where tablename = 'events'"
fails 1 'read-only' 'the source is fenced' sql "$port" 'delete from item'

json .follower null 'status shows no follower' pagefs status --json
not_ok "the follower's unit wouldn't start" test -e "$m.follow/settings"
fails 1 'has taken over' "a new copy can't replace production" follow --resync "$url"
outputs 'history reaches back before the cut-over' 0 at "main@$earlier" 'select count(*) from moved'
says 'Took transaction' "... and a mistake from then can be undone" \
    pagefs undo "$old_mistake" --apply
sql "$new" 'insert into item (price) values (100)'
later=$(now)
sql "$new" 'delete from item'
run at "main@$later" 'select max(id) from item'
is "$code $out $(grep -v 'unlogged tables' <<<"$err")" '0 11 ' \
    '... and goes on, without warnings about the follower'
json '.transactions | length' 2 '... and pg log lists both periods' \
    pagefs pg log -k delete -t item --json
json .production.expected true 'it is recorded as production' pagefs status --json
server=$(head -n1 "$m/data/postmaster.pid")
fails 1 'before the cut-over' "a restore to the follower's time is refused" \
    pagefs branch restore main --to "main@$earlier" --restart
ok '... before the server is stopped' alive "$server"
quietly pagefs snapshot delete "before-undo-$old_mistake"
ok 'a restore to a later time works' \
    pagefs branch restore main --to "main@$later" --restart --discard
adopt "$(head -n1 "$m/data/postmaster.pid")"
quietly pagefs pg stop main
fails 1 'before the cut-over' '... and the refusal outlasts it' \
    pagefs branch restore main --to "main@$earlier"
quietly pagefs branch create old
ok '... but a copy may go there' pagefs branch reset old --to "main@$earlier"
fails 1 'before the cut-over' "... whose state production can't get" \
    pagefs branch reset main --to old
json '[.role, .port]' "[\"original\",$new]" 'a plain start gives the same server' \
    pagefs pg start main --json
adopt "$(head -n1 "$m/data/postmaster.pid")"
ok 'unfollow' pagefs unfollow "$m"
outputs '... drops the slot' '' sql "$port" 'table pg_replication_slots'
outputs '... and leaves production running' 11 sql "$new" 'select count(*) from item'
end_all
