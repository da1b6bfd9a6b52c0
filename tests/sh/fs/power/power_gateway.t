#!/bin/bash
# tier: quick
# sanitizers: address
# What the gateway has answered still holds after a power cut: tokens, databases, repeated calls.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/power.sh"

mkdir "$disk/gateway" && ln -s "$disk/gateway" "$T/gateway"
mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<<'create table orders as select 1 n'
start() { gateway_start --volume "$T/shop" || bail 'no gateway'; }
restart() {
    end_process KILL "$gateway_pid"
    pg_kill9 "$(server_of dev)"
    cut_power
    start
}
create_once() {
    PAGEFS_URL=$PAGEFS_URL/shop gateway_call branch.create '{"name": "x"}' -H 'Idempotency-Key: x'
}

start
kept=$(pagefs token create kept) revoked=$(pagefs token create revoked)
url=$(pagefs db create dev) || bail 'no database'
answer=$(create_once)
restart
is "$(PAGEFS_TOKEN=$kept names)" dev 'a token and a database are still there'
outputs "... and the database's URL works" 1 at "$url" 'select n from orders'
like "$answer" '^200 ' 'a call with a key'
is "$(create_once)" "$answer" '... has the same answer when it is repeated'

quietly pagefs token revoke revoked
restart
fails 1 'token' 'a revoked token stays revoked' env "PAGEFS_TOKEN=$revoked" pagefs db list
done_testing
