#!/bin/bash
# tier: integration
# The page of pagefs web on volumes whose data comes from elsewhere: a follower, and a served volume
# with and without a mount. The commands that it offers are run as they are copied.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../browser_lib.sh"
need chromedriver pagefs-safekeeper pagefs-pageserver
count='select count(*) from item'

# shows_mistake: the page has the transaction $xid, its rows, and the state before it.
shows_mistake() {
    page see '#log' 'Transactions in main'
    page press '#least [value="1"]'
    page see '#transactions' "^$xid .* 10 deleted in public.item"
    page click "$xid" 'Query before'
    page see '#outcome' '^10 rows'
    page click "$xid" 'Show rows'
    page see '#transaction pre' 'item'
    page key ESCAPE
    page focused "^$xid Show rows\$"
    copy_command "$xid" 'Show rows'
}
start_browser

# ---- a follower ----------------------------------------------------------------------------------

production 'max_slot_wal_keep_size = 1GB'
url=postgresql://app:$secret@127.0.0.1:$port/postgres
quietly follow "$url" || bail 'no follower'
xid=$(sql "$port" 'delete from item; select txid_current()')
catches_up
web_page --rows
shows_mistake
ok "a follower's command undoes it on the source" bash -c "${copied/ URL / $url }"
outputs '... whose rows are back' 10 sql "$port" "$count"
catches_up
page press '#reread'
page see '#transactions' "10 inserted in public.item"
gateway_start --volume "shop=$m" || bail 'no gateway'
page open "$PAGEFS_URL/shop"
page type '#login input' "$PAGEFS_TOKEN"
page press '#login button'
page see '#log' 'Transactions in main'
page press '#least [value="1"]'
page click "$xid" Details
page see '#transaction' 'and URL by that of the followed server'
gateway_stop
unset PAGEFS_URL PAGEFS_CA PAGEFS_TOKEN PAGEFS_PG_PORT
page open "$(grep '^http' "$T/spawn.$web.log")"
page see '#log' 'Transactions in main'
quietly pagefs follow --pause "$m"
page type '[name=source]' ''
ask "$count"
page see '#outcome' 'To use that state, name it: main@'
page see '#problems' 'follow'
end_process TERM "$web"

# ---- a served volume -----------------------------------------------------------------------------

served_plain_up && elsewhere served || bail 'no served volume'
export PAGEFS_VOLUME=$T/served
data=$T/served/branches/main/pg port=$(free_port)
pg_init "$data" -N && pg_start "$data" "$port" autovacuum=off || bail 'no server'
sql "$port" 'create table item as select generate_series(1, 10) id'
xid=$(sql "$port" 'delete from item; select txid_current()')
web_page --rows
page see '#branches' "^main port $port default"
shows_mistake
ok "a served volume's command undoes it" env -u PAGEFS_VOLUME bash -c "$copied"
outputs '... the rows are back' 10 sql "$port" "$count"
page click main Snapshot
page type '[name=name]' served
page press '#go'
page see '#snapshots' 'served main'
page see '#plots' 'Requests a second'
end_process TERM "$web"

pg_stop "$data" && umount_vol "$T/served"
web_page --rows -V "pagefs://$ps_address"
page see '#snapshots' 'served main'
page type '[name=source]' served
ask "$count"
page see '#result' '^count.10$'
page count '#problems:empty' 1
page quiet
end_browser
done_testing
