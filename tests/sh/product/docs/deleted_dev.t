#!/bin/bash
# tier: full
# The guide "Something was deleted", and a backup, work without root in a project of `pagefs dev`.
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/../../examples.sh"
developer
printf '%s\n' '[role app]' '[database shop]' 'owner = app' >pagefs.conf
git switch -qc feature/login
url=$(dev up 2>"$T/up.log") || bail "no database: $(<"$T/up.log")"

at "$url" "create table orders (id int primary key, item text);
    insert into orders select n, 'item ' || n from generate_series(1, 2000) n"
since=$(now)
xid=$(at "$url" 'delete from orders; select txid_current()')
at "$url" "insert into orders values (2001, 'later')"

step() {
    me bash -eo pipefail -c \
        "$(examples docs/guides/deleted.md "$1" | sed "s/12:00/$since/; s/7421/$xid/g")"
}
says "$xid.*orders.*changed with transaction $xid:" 'pg log and bisect find the DELETE' step 1
says 'orders.*item 2000' 'pg diff shows its rows' step 2
quietly dev stop feature/login
ok 'undo takes it back, also if the server is idle and has stopped' step 3
outputs '... and later work stays' 2001 at "$url" 'select count(*) from orders'
ok 'a table is recovered' \
    me pagefs pg recover "@before-xid:$xid" -d shop --table orders --as orders_before

me mkdir "$T/home/store"
ok 'the project is backed up' me pagefs backup create "file://$T/home/store"
says "$T/home/store" '... which is listed' me pagefs backup list
done_testing
