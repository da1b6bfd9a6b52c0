#!/bin/bash
# tier: quick
# sanitizers: address
# What the README offers under production: import, rehearsal, undo, the past, a copy, the page in
# the browser, and a restore in place.
. "$(dirname "$0")/readme.sh"

start_production autovacuum=off
pg_stop "$production"
ok 'a volume is made' mkfs.pagefs /srv/volume
ok '... and mounted' mount --mkdir -t pagefs /srv/volume /srv/pg -o branch=main
ok 'a cluster is imported' pagefs import /var/lib/postgresql/15/main /srv/pg --original
ok '... and started' pagefs pg start main
outputs '... with its rows' 500500 sql 5432 "$total"

cat >migration.sql <<'SQL'
begin;
alter table orders add note text;
create index on orders (customer);
create table notes as select generate_series(1, 10000);
commit;
SQL
prints 1 'error: public.orders is locked against reads and writes' 'a rehearsal finds a long lock' \
    pagefs rehearse --strict -- psql -qf migration.sql
fails 1 'does not exist' '... and leaves production alone' sql 5432 'select note from orders'

before=$(now)
ok 'a mistake is made' psql -c 'update orders set total = 0'
xid=$(sql 5432 'select distinct xmin::text from orders')
sql 5432 'insert into orders values (1001, 1, 7)'
says "main@before-xid:$xid +public.orders" '... and found' \
    pagefs pg log --kind update --min-rows 100
outputs 'the past has the old values' 500500 pagefs psql "main@$before" -XAtc "$total"
says "Took transaction $xid back" 'the mistake is undone' pagefs undo "$xid" --apply
outputs '... and the later order stays' 500507 sql 5432 "$total"

ok 'a copy is started' eval 'pagefs branch create dev && pagefs pg start dev'
copy=$(pagefs pg list -H | awk '$1 == "dev" { print $4 }')
outputs '... and changed' 7 sql "$copy" "delete from orders where id <= 1000; $total"
outputs '... unlike production' 500507 sql 5432 "$total"
ok '... and stopped' pagefs pg stop dev

spawn pagefs web --listen 127.0.0.1:8080
log=$T/spawn.$!.log
wait_for 60 grep http "$log"
url=$(<"$log")
says '<title>' 'the page is served' curl -sf --noproxy '*' "$url"
says '"name":"dev"' '... and shows the branches' \
    curl -sf --noproxy '*' -H "Authorization: Bearer ${url#*#}" -XPOST 127.0.0.1:8080/v1/tree

ok 'production is restored in place' pagefs branch restore main --to "main@$before" --restart
outputs '... and is as it was then' 500500 sql 5432 "$total"
ok '... and stops' pagefs pg stop main
ok 'the volume is unmounted' umount /srv/pg
done_testing
