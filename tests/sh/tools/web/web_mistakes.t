#!/bin/bash
# tier: integration
# The page of pagefs web on a mounted volume, in Chromium: queries, undo, snapshots, the keyboard,
# and a mount that dies.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../browser_lib.sh"
need_postgres
need curl chromedriver

V=$T/volume port=$(free_port)
export PAGEFS_VOLUME=$V PGDATABASE=shop
mkvol "$V" && mount_vol "$V" "$T/m" && mkvol "$T/other" || bail 'no mount'
pg_init "$T/m/branches/main/pg" -N && pg_start "$T/m/branches/main/pg" "$port" autovacuum=off ||
    bail 'no server'
sql "$port" 'create database shop' -d postgres
sql "$port" 'create table "<b>orders" as select generate_series(1, 2000) id;
    alter table "<b>orders" add primary key (id), enable row level security'
sleep 1.1 # the page takes whole seconds
before=$(TZ=Asia/Tokyo date +%FT%T)
xid=$(sql "$port" 'delete from "<b>orders"; select txid_current()')
count='select count(*) from "<b>orders"'
has_temporary_copy() { pagefs tree --json | grep -q '"scratch"'; }
has_no_temporary_copy() { ! has_temporary_copy; }
start_browser

# ---- without --rows ------------------------------------------------------------------------------

web_page
page see '#log' "$xid .* Details.*start pagefs web --rows"
page count '#query:not([hidden])' 0
link=$(<"$T/spawn.$web.log")
says 'only shown by .pagefs web --rows' 'the server refuses a query' \
    curl -s --noproxy '*' -H "Authorization: Bearer ${link#*#}" \
    -d '{"sql": "select 1", "point": "main"}' "${link%#*}v1/pg.query"
end_process TERM "$web"

# ---- queries -------------------------------------------------------------------------------------

web_page --rows
page press '#tables button'
page see '[name=target]' 'postgres.*shop'
page click "$xid" 'Query before'
page see '#outcome' '^100 rows'
page see '#tables' '^"<b>orders"$'
ask "$count"
page see '#result' '^count.2000$'
page count '#branches tr' 1 # temporary copies aren't listed
page shot "$shots/web-query.png"
narrow query
page type '[name=moment]' "$before"
ask "$count"
page see '#result' '^count.2000$' # the time has replaced the transaction
page type '[name=moment]' ''
page type '[name=source]' ''
ask "$count"
page see '#result' '^count.0$'
ask 'select pg_sleep(3)'
wait_for 60 has_temporary_copy || bail 'the slow query does not start'
page keys '[name=moment]' 01
page keys '[name=sql]' ' '
page key CONTROL+ENTER
page see '#outcome' 'time is incomplete'
wait_for 60 has_no_temporary_copy && sleep 1 # the slow query's answer arrives
page see '#outcome' 'time is incomplete'
page count '#result tr' 0
page type '[name=moment]' "$before"
ask "$count"
page see '#result' '^count.2000$'

ask 'delete from "<b>orders"'
page see '#outcome' 'read-only'
ask "select pg_read_file('PG_VERSION')"
page see '#outcome' 'permission denied for function pg_read_file'
ask 'select rolpassword from pg_authid'
page see '#outcome' 'permission denied for table pg_authid'
ask "select set_config('role', 'postgres', true)"
page see '#outcome' 'permission denied to set role'
outputs "the queries' role isn't in production" '' \
    sql "$port" "select 1 from pg_roles where rolname ~ '^pagefs'"

# ---- undo ----------------------------------------------------------------------------------------

copy_command "$xid" 'Show rows'
ok 'the copied command works in a shell with another volume' \
    env PAGEFS_VOLUME="$T/other" bash -c "$copied"
outputs '... the rows are back' 2000 sql "$port" "$count"
sql "$port" 'create materialized view total as select 1'
sql "$port" 'refresh materialized view total'
page press '#reread'
page see '#transactions' 'REWRITE MATERIALIZED VIEW public.total None: '
page see '#transactions .s2' "^Undo of $xid: 2,000 inserted"
page see '#transactions .bad' '2,000 deleted .*; its undo is [0-9]+$'
page see '#transactions' 'CREATE DATABASE shop None: '
says "\(the undo of $xid\)" 'pg log marks the undo, too' pagefs pg log --min-rows 1

# ---- snapshots, and the focus --------------------------------------------------------------------

page click main Snapshot
page type '[name=name]' monday
page keys '[name=time]' 01
page press '#go'
page see '#refused' 'time is incomplete'
page focused '^go$'
page type '[name=time]' "$before"
page press '#go'
page see '#snapshots' 'monday main .* never [0-9.]+ (B|[KM]iB)'
outputs 'a snapshot has the chosen time' 2000 pagefs psql monday -d shop -Atc "$count"
page focused '^main Snapshot$'
quietly pagefs branch create child --from main
page see '#branches' 'child main'
page focused '^main Snapshot$'
page click monday Delete
page press '#go'
page see '#done' 'Deleted snapshot monday'
page focused '^SECTION$'
not_ok '... it is gone' test -e "$T/m/snapshots/monday"

# ---- a lost mount --------------------------------------------------------------------------------

pg_stop "$T/m/branches/main/pg"
page count '#problems:empty' 1
end_process KILL "$(daemon_pid "$V")"
page see '#problems' "isn't mounted.*mount -t pagefs $V "
page quiet
end_browser
done_testing
