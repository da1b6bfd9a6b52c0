#!/bin/bash
# tier: full
# Twenty workers open their pools at once on a sleeping database: directly, and through PgBouncer.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../pgbouncer.sh"
need pgbouncer

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop </dev/null
gateway_start --volume "shop=$m" --idle 2s || bail 'no gateway'
pools() { /usr/bin/python3 -B "$top/tests/sh/apps/gateway/clients/pools.py" "$@"; }

url=$(pagefs db create big --set max_connections=410) && quietly pagefs db stop big
outputs 'all get in' '400 connections, 400 backends' pools hold "$url"
unlike "$(<"$gateway_log")" 'refused a conn' '... at their first try'

url=$(pagefs db create small --set max_connections=25) && quietly pagefs db stop small
shipped_bouncer_start "$url" 's/^server_lifetime.*/server_lifetime = 2/' || bail 'no PgBouncer'
says '^400 connections' 'through PgBouncer, 25 connections are enough' pools hold "$pooled"
ok '... and it lets the database sleep' wait_for 60 has_field small state sleeping
fails 1 TooManyConnections 'without it, workers are told that there are too few' pools hold "$url"
done_testing
