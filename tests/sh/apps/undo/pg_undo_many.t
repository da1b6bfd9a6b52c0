#!/bin/bash
# tier: full
# pagefs undo of many transactions with other work between them, by filters and in batches.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/spared.sh"
need curl

both "create function long(n int) returns text language sql
        as 'select string_agg(repeat(md5((i + n)::text), n), null) from generate_series(1, 400) i';
    create table orders (id int primary key, gap int2, shop int8, note text, tags text[], n int);
    alter table orders drop gap;
    insert into orders select i, i % 2, long(i % 3), '{a}', 0 from generate_series(1, 20) i;
    alter table orders add kind text default 'old'"
mistake 'delete from orders where id = 1' && first=$xid
both "insert into orders values (21, 1, long(1)), (22, 0, long(9)); copy orders (id, shop)
    from program 'seq -f %.0f,1 23 25' csv;
    update orders set n = 5, tags = null where id between 2 and 8"
q "do \$\$ begin for i in 2 .. 24 loop
    delete from orders where id = i and i not between 6 and 18; commit; end loop; end \$\$"
q vacuum
json '[.summary[] | select(.table == "public.orders") | .deleted] | add' 11 \
    'the summary adds small deletes up' pagefs pg log -s "before-xid:$first" --summary -j
says 'MINUTE.*:00Z +postgres +public.orders' '... by minute' pagefs pg log -k delete --summary

job=(pagefs undo --since "before-xid:$first" -d postgres -t orders -k delete)
says 'orders +4 .*and 10 more' '--where takes back some rows' "${job[@]}" --apply --where 'shop = 0'
ok '... and another condition the rest' "${job[@]}" --apply --where 'orders.shop <> 0'
as_if_spared '... as the work in between has left them' \
    'select md5(o::text) from orders o order by id'
fails 1 'already taken back' '... but only once' "${job[@]}" --dry-run
both "update orders set kind = 'later' where id = 1"
undo_since() { pagefs undo --since "$1" -d postgres -t orders --dry-run; }
advice=$(undo_since "before-xid:$first" 2>&1 | grep 'earlier undo')
says 'orders +0 +1 +0' '... and the advice chooses only what has followed the undo' \
    undo_since "${advice##* }"
fails 2 'not both' "numbers and filters don't mix" "${job[@]}" "$first"
fails 1 '999999 has no commit' 'an unknown number is named' pagefs undo "$first" 999999

mistake "update orders set kind = 'wrong' where id < 5" && first=$xid
both "update orders set n = 6 where id = 1; update orders set kind = 'meant' where id = 2;
    delete from orders where id = 3"
mistake "update orders set kind = 'worse', shop = 9 where id in (1, 4)"
json "$reasons" 'orders(2: other work has written it between the transactions' \
    'work in between on the same column is a conflict' undo "$first" -j --on-conflict skip
as_if_spared '... and on others it stays' 'select id, shop, n, kind from orders order by id'

# A client holds a row of the third batch, and the command is ended while it waits for that.
mistake 'update orders set shop = -1'
spawn q 'select from orders where id = 12 for update; select pg_sleep(600)'
waits_for() { test "$(q "select 1 from pg_stat_activity where wait_event = '$1'")"; }
wait_for 60 waits_for PgSleep
client=$(q "select pid from pg_stat_activity where wait_event = 'PgSleep'")
spawn "$PAGEFS_BIN/pagefs" undo "$xid" --apply --batch 5
command=$!
wait_for 120 waits_for transactionid
kill -TERM $command
wait $command
like "$(q 'select count(*) from orders where shop >= 0') $(<"$T/spawn.$command.log")" \
    '^10 .*repeat the command' 'batches are committed one by one'
q "select pg_terminate_backend($client)" >/dev/null
both 'update orders set shop = 7 where id = 1; update orders set n = 8'
json '[.batches, .tables[0].updated]' '[2,14]' '... and a second run continues' undo -j --batch 7
as_if_spared '... to the end' 'select id, shop, n from orders order by id'

at=127.0.0.1:$(free_port)
spawn env PAGEFS_WEB_TOKEN=0123456789abcdef "$PAGEFS_BIN/pagefs" web --listen "$at"
wait_for 30 grep -q http "$T/spawn.$!.log"
says 'only shown by .pagefs web --rows' "the page's token reads no rows by default" \
    curl -s --noproxy '*' -H 'Authorization: Bearer 0123456789abcdef' "http://$at/v1/pg.diff" \
    -d '{"a": "main", "b": "main", "database": "postgres", "table": "orders"}'
pg_stop "$m/pg" immediate
done_testing
