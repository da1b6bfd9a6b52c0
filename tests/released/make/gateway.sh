#!/bin/bash
# Stores a gateway's state and its volume, since 0.5: a database that was written to, a masked one,
# a token with few rights, and a revoked one. released_gateway.t serves them again.
. "$(dirname "$0")/../../sh/stored.sh"
. "$(dirname "$0")/../../sh/lib.sh"
. "$(dirname "$0")/../../sh/gateway_lib.sh"
. "$(dirname "$0")/../../sh/gateway_db_lib.sh"
gateway_port=8433 gateway_pg_port=6543
TEST_LOGS=$T/expected # so that pg_init copies a cluster, which takes less journal than initdb

mkvol "$T/shop" && mount_vol "$T/shop" "$m" && quietly pagefs retention -V "$m" --time forever ||
    bail 'no mount'
make_shop fsync=off <<<"create table people as select unnest('{secret,deleted}'::text[]) as mail"
record xid sql "$port" "delete from people where mail = 'deleted' returning txid_current()" -d shop
pg_stop "$data"

gateway_start --volume "$T/shop" || bail 'no gateway'
record admin pagefs token create keeper --rights all --expires never --state-dir "$T/gateway"
PAGEFS_TOKEN=$(<"$T/expected/admin")
record reader pagefs token create reader --rights list --expires never
record revoked pagefs token create revoked --expires never
quietly pagefs token revoke revoked

echo "update people set mail = 'hidden'" >"$T/mask.sql"
record masked pagefs db create masked --mask "$T/mask.sql"
record plain pagefs db create plain
at "$(<"$T/expected/plain")" "set synchronous_commit = on; insert into people values ('added')"
record plain_rows at "$(<"$T/expected/plain")" 'table people'
record names names
for name in masked plain; do quietly pagefs db stop "$name"; done
gateway_stop || bail "the gateway doesn't end"
umount_vol "$m"
store gateway shop gateway
