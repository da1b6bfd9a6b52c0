#!/bin/bash
# tier: quick
# sanitizers: address
# The README's three examples, one after the other, as an ordinary user types them, with their
# output.
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/../../examples.sh"
developer
pagefs() { me pagefs "$@"; }

ok 'a dump is imported' from_readme 'pagefs dev init shop.dump'
# shellcheck disable=SC2016 # from_readme expands it
from_readme 'echo "DATABASE_URL=$(pagefs dev up)" >>.env'
url=$(sed 's/^DATABASE_URL=//' .env)
outputs '... and has an address' 3 at "$url" "$count"

ok 'git switches to a new branch' from_readme 'git switch -c login'
outputs '... whose copy can be changed' 1 at "$url" "delete from orders where id > 1; $count"
git switch -q main
outputs 'main still has its rows' 3 at "$url" "$count"
git switch -q login
outputs '... and so has the branch' 1 at "$url" "$count"

at "$url" 'alter table orders add customer int, add total int; truncate orders;
    insert into orders select n, n % 100, 1 from generate_series(1, 20000) n; analyze orders'
readme_output 'cat migration.sql' >migration.sql
prints_as_in_readme 1 'pagefs rehearse --strict -- psql -qf migration.sql'

prints_as_in_readme 0 "pagefs dev psql -c 'update orders set total = 0'"
xid=$(at "$url" 'select distinct xmin::text from orders')
prints_as_in_readme 0 'pagefs pg log --kind update --min-rows 100' "s/725/$xid/g"
prints_as_in_readme 0 'pagefs undo 725 --apply' "s/725/$xid/g"
outputs '... in the checked-out database' 20000 at "$url" 'select sum(total) from orders'
done_testing
