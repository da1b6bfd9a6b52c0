#!/bin/bash
# tier: full
# pagefs dev rehearse, as an ordinary user.
. "$(dirname "$0")/../dev_lib.sh"
developer
quietly dev init shop.dump || bail 'no project'
before=$(dev list --json | jq -c '[.databases[].name]')

prints 1 "orders is truncated, with 3 rows.*reads and writes aren't known" \
    'a loss exceeds its limit' \
    dev rehearse --max-destroyed 2 --max-lock 1h -- "$PGBIN/psql" -Xc 'truncate orders'
is "$(dev list --json | jq -c '[.databases[].name]')" "$before" 'the copy is gone'
outputs '... and the database has its rows' 3 dev psql -XAtc "$count"
done_testing
