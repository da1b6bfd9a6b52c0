#!/bin/bash
# tier: integration
# In a repository, pagefs web opens on the checked-out database.
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/../../browser_lib.sh"
need curl chromedriver
developer

# serve OPTION...: sets link. call OPERATION JSON: prints the rows, or the error.
serve() {
    spawn "${as_me[@]}" pagefs web "$@"
    wait_for 30 grep -q '^http' "$T/spawn.$!.log" || bail 'no server'
    link=$(grep '^http' "$T/spawn.$!.log" | sed s/0.0.0.0/127.0.0.1/)
}
call() {
    curl -s --noproxy '*' -H "Authorization: Bearer ${link#*#}" -d "$2" "${link%#*}v1/$1" |
        jq -cr '.error.text // .rows'
}
query() { call dev.query "$(jq -n --arg sql "$1" --arg time "${2-}" '{$sql, $time}')"; }

dev init shop.dump --database shop >/dev/null 2>&1 && url=$(dev up) || bail 'no project'
git switch -qc fix/login
at "$url" 'create database gone' && at "$url" 'drop database gone'
at "$url" "create table \"<b>notes\" as select '<i>hello' as text, null::int as n"
sleep 1.1 # the page takes whole seconds
before=$(TZ=Asia/Tokyo date +%FT%T)
at "$url" 'delete from "<b>notes"'

serve --listen 0.0.0.0:8431 --insecure
like "$(query 'select 1')" 'needs .*--rows' 'other machines get no queries unasked'
serve
for time in '' "$before+09:00"; do
    is "$(query 'select current_user' "$time")" '[["the app"]]' "a query has the project's role"
    like "$(query 'delete from orders' "$time")" 'read-only' "... and can't write"
done
like "$(query 'commit; delete from orders')" 'multiple commands' '... nor end its transaction'
like "$(query "select set_config('transaction_read_only', 'off', true)")" 'before any query' \
    '... nor make it writable'
like "$(query 'copy orders to stdout')" "isn't a query" "COPY doesn't pass for an empty result"
outputs '... so nothing has changed' 3 at "$url" "$count"
is "$(query 'select generate_series(1, 1e12)' | jq length)" 1000 'a long result is cut'
is "$(query "select repeat('€', 100000)" | jq '.[0][0] | length')" 667 '... and a long value'
like "$(call dev.query '{"sql": "select 1", "name": "main"}')" 'switched to fix/login' \
    'a page that is behind git is told so'
like "$(query 'select 1' -1h)" "didn't exist" 'a time before all history is refused'

start_browser
page open "$link"
page see '#project' '^fix/login.checked out.[0-9.]+ MiB on disk'
page holds '#project-url' "$url"
page see '#tables' '"<b>notes".orders'
page see '#log' 'Transactions in fix/login'
page see '#transactions' ' 1 deleted in .*DROP DATABASE gone.*CREATE DATABASE gone None'
page count '#transactions tr' 4 # none of the import's
page count "#transactions [value^='pagefs undo'][value*='--branch \'fix%2Flogin\' -V /']" 2
page count '#transactions [value^="pagefs pg recover"][value*=" --database gone -V /"]' 1
page press '#tables button'
page see '#outcome' '^0 rows'
page type '[name=moment]' "$before"
page press '#run'
page see '#result' 'text n.<i>hello NULL'
page shot "$shots/web-project.png"
page press '#transactions button:nth-child(2)' # Query before
ask "select current_database(), count(*) from \"<b>notes\""
page see '#result' 'shop 1$'
narrow project
git switch -q main
page see '#project h2' '^main'
page see '#tables' '^orders$'
end_browser
dev stop
like "$(call dev.project '{}')" 'is stopped' "a page doesn't start a stopped project"
done_testing
