#!/bin/bash
# tier: integration
# pagefs web: its guards, and the page in Chromium, also as a gateway serves it. Screenshots are
# left beside the test's log.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../browser_lib.sh"
need_postgres
need curl jq chromedriver

export PAGEFS_VOLUME=$T/volume
B=$T/m/branches
mkvol "$T/volume" && mount_vol "$T/volume" "$T/m" || bail 'no mount'
mkdir "$B/main/base" && head -c 3M /dev/urandom >"$B/main/base/<b>table"
echo old >"$B/main/file"
mkdir "$T/m/snapshots/release-1"

at=127.0.0.1:$(free_port)
fails 1 'at least 16' 'a short token is refused' env PAGEFS_WEB_TOKEN=short pagefs web -l "$at"
fails 1 'without TLS.*--insecure' '... and so is an address beyond loopback' \
    unshare -n timeout 60 pagefs web --listen 0.0.0.0:8432
spawn pagefs web --listen "$at" --rows
web=$!
wait_for 30 grep -q http "$T/spawn.$web.log" || bail 'no server'
url=$(<"$T/spawn.$web.log")
token=(-H "Authorization: Bearer ${url#*#}")

get() { curl -s --noproxy '*' -o "$T/body" -w '%{http_code}' "${@:2}" "http://$at/$1"; }
is "$(get v1/pg.log -XPOST)" 401 'no names of tables without the token'
is "$(get v1/tree -XPOST "${token[@]}" -H 'Origin: http://127.0.0.1:1')" 403 \
    '... or for another site'
is "$(get v1/branch.reset "${token[@]}" -d '{"name": "--help", "to": "main"}')" 409 \
    'a name stays a name'
create=(v1/branch.create -d '{"name": "x", "from": "main"}')
is "$(get "${create[@]}" -H "Authorization: Bearer $(printf %032d 0)")" 401 'another token'
is "$(get "${create[@]}" "${token[@]}" -H 'Origin: http://127.0.0.1:1')" 403 'another origin'
is "$(get "${create[@]}" "${token[@]}" -H 'Sec-Fetch-Site: cross-site')" 403 'another site'
like "$(get "${create[@]}" "${token[@]}" -XGET)" '^40[45]$' 'GET changes nothing'
is "$(get v1/branch.delete -XPOST "${token[@]}")" 400 'a missing name'
get v1/ls "${token[@]}" -d '{"path": "main:/../../../../../.."}' >/dev/null
not_ok 'no path leads out of a branch' grep proc "$T/body"
is "$(ls "$B")" main '... and nothing was made'
said() { echo "$(get "$@" "${token[@]}") $(<"$T/body")"; }
like "$(said "${create[@]}")" '^200 ' 'a branch is created'
like "$(said v1/ls -d '{"path": "x:/base"}')" '^200 .*-rw.*<b>table' '... listed'
like "$(said v1/tree -XPOST)" '^200 \{.*"name":"x"' '... shown'
like "$(said v1/branch.reset -d '{"name": "x", "to": "none"}')" '^409 .*pagefs branch reset: ' \
    "... not reset, in the command's words"
like "$(said v1/branch.delete -d '{"name": "x"}')" '^200 ' '... and deleted'

start_browser
spawn bash -c "while sleep 0.2; do dd if=/dev/urandom of='$B/main/log' bs=8k conv=fsync \
    count=\$((RANDOM % 9)); done"
writer=$!

page open "http://$at/"
page see '#problems' 'token is missing'
sleep 1.1
before=$(TZ=Asia/Tokyo date +%FT%T)
sleep 0.2
echo new >"$B/main/file"
page open "$url"
page click main Branch
page type '[name=name]' main
page press '#go'
page see '#refused' "there is a branch 'main' already"
page type '[name=name]' 'dev & test'
page type '[name=time]' "$before"
page press '#go'
page see '#done' 'Created branch dev & test from main'
is "$(<"$B/dev & test/file")" old "a branch of a time in the browser's zone"

page click 'dev & test' Reset
page press '#go'
page count '#branches tr' 3
is "$(<"$B/dev & test/file")" new '... is reset'
page see '#plots' 'fsync [1-9].*fsync [0-9.]+ ms.*publish [0-9.]+ MiB.*all branches [0-9.]+ MiB'
page see '#plots' 'last ([5-9]|[0-9][0-9]+) s'
page shot "$shots/web-3.png"

page click release-1 Files
page click base/ base/
page see '#files' '<b>table .* 3.0 MiB'
page shot "$shots/web-files.png"
page press '#look .close'
page click 'dev & test' Delete
page press '#go'
page count '#branches tr' 2
not_ok '... and deleted' test -e "$B/dev & test"

page click main Branch
page type '[name=name]' 'pr/<i>12'
page press '#go'
page click 'pr/<i>12' Branch
page holds '[name=point]' 'pr/<i>12'
page type '[name=name]' child
page press '#go'
page see '#done' 'Created branch child from pr/<i>12 '
ok 'a slash is stored as %2F' rm -r "$B/child" "$B/pr%2F<i>12"

page see '#log' 'Transactions in main'
pg_init "$B/main/pg" -N && pg_start "$B/main/pg" 5432 autovacuum=off || bail 'no server'
sql 5432 'create table "<b>orders" as select generate_series(1, 2000) id'
sql 5432 'insert into "<b>orders" values (0)'
xid=$(sql 5432 'delete from "<b>orders"; select txid_current()')
page see '#branches' '^main port 5432 default'
pg_stop "$B/main/pg"
page see '#branches' '^main default'
page click main Log
page see '#transactions' "^$xid .* 2,001 deleted in public.<b>orders.*CREATE TABLE public.<b>orders"
page see main '^Branches.*Transactions in main.*Query.*Snapshots.*Requests a second'
page count '#transactions tr' 2
page shot "$shots/web-log.png"
page press '#transactions button'
page see '#transaction' '<b>orders.*1999'
page holds '#transaction input' "pagefs undo $xid --dry-run --branch main -V $T/volume"
page shot "$shots/web-transaction.png"
narrow transaction
page press '#transaction .bar button'
page press '#least [value="1"]'
page see '#transactions' ' 1 inserted in public.<b>orders'
page press '#branches .mark.bad'
page press '#go'
page see '#done' "Created branch before-$xid from main"
pg_start "$B/before-$xid/pg" 5432 || bail 'no server'
is "$(sql 5432 'select count(*) from "<b>orders"')" 2001 'a click branches from before a DELETE'
page see '#branches' "before-$xid main port 5432"
narrow branches
pg_stop "$B/before-$xid/pg" immediate
page click "before-$xid" Delete
page press '#go'
page count '#branches tr' 2

if test "$(id -u)" = 0; then
    gateway_start --volume "shop=$T/volume" || bail 'no gateway'
    page open "$PAGEFS_URL/shop"
    rights=list,connect,start,create,reset,delete,history
    page type '#login input' "$(pagefs token create ann --rights $rights)"
    page press '#login button'
    page see '#servers' '^0 of'
    page press '#new'
    page type '[name=name]' 'feature/<b>'
    page type '[name=expires]' 3h
    page type '[name=database]' none
    page press '#go'
    page see '#refused' "no database 'none'"
    page type '[name=database]' postgres
    page press '#go'
    page see '#url' 'URL of feature/<b>'
    page press '#url .close'
    page see '#databases' '^feature/<b> running 0 main in 3 h by ann postgresql://[^:]*@127'
    "$PGBIN/psql" -Xq "$(pagefs db url 'feature/<b>')" -c 'create table "<i>" ()'
    page click 'feature/<b>' Diff
    page see '#diff' '\+CREATE TABLE public."<i>"'
    page press '#diff .close'
    quietly pagefs db create a/child --from 'feature/<b>' && quietly pagefs db reset 'feature/<b>'
    page see '#databases' '^a/child'
    page see '#count' '^4 of 5'
    page see '#branches' 'feature/<b>.*a/child'
    page shot "$shots/web-databases.png"
    narrow databases
    page press '#retired input'
    page count '#branches tr' 5
    quietly pagefs db delete a/child
    page click 'feature/<b>' Stop
    page see '#databases' sleeping
    page focused '^feature/<b> Start$'
    is "$(pagefs db list --json | jq .servers)" 0 "the gateway's page stops a server"
    page click 'feature/<b>' Start
    page see '#databases' running
    page click 'feature/<b>' URL
    page holds '#url input' "$(pagefs db url 'feature/<b>')"
    page press '#url .close'
    page click 'feature/<b>' Delete
    page press '#go'
    page count '#databases tr' 0
    page focused '^gateway$'
    page count '#query:not([hidden]), #no-rows:not([hidden])' 0
    page click main Log
    page click "$xid" Details
    page see '#transaction' "Replace VOLUME by the volume's path.*Show its rows"
    page press '#transaction .close'
    page quiet
    gateway_stop
    page open "$url"
fi

for i in {1..298}; do
    mkdir "$B/test-$i"
    ((i % 12)) || head -c "$((i * 9))k" /dev/zero >"$B/test-$i/data"
done
page count '#branches tr' 300
page shot "$shots/web-300.png"
page type '#filter' test-29
page see '#count' '^11 of 300$'
page quiet
end_process TERM "$writer"
kill "$web"
ok 'SIGTERM ends the server' wait "$web"
page see 'body' 'does not answer'
end_browser

done_testing
