#!/bin/bash
# tier: full
# Real drivers on replicas: pools are spread, find their last write, and outlast a renewal.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../gateway_replicas_lib.sh"

/usr/bin/python3 -c 'import asyncpg, psycopg' 2>/dev/null || skip_all 'needs asyncpg and psycopg'
make_production
start() { gateway_start --volume "shop=$m" --max-replicas 2 --max-servers 9 "$@"; }
client() {
    timeout 120 /usr/bin/python3 -B "$(dirname "$0")/clients/replicas.py" "$1" "$url" \
        "port=$port dbname=shop" "${@:2}"
}
start || bail 'no gateway'
url=$(pagefs db create ro --replicas 2 --role reader --max-lag 1min) || bail 'no replicas'
wait_for 60 has_members 'serving serving'
outputs 'a pool is spread' '[4, 4]' client spread

read -r ahead behind <<<"$(members serving | xargs)"
replay=$(process_of "$behind" startup)
kill -STOP "$replay" && primary 'update t set n = 2' && quietly latest 'table t'
kill -QUIT "$(server_of "$ahead")" && wait_for 60 has_no_branch "$ahead"
is "$(at "$url" 'table t') $(at "$url" 'table t')" '2 2' \
    "the clients of a replica that has gone don't get one with older data"
quietly kill -CONT "$replay"

quietly pagefs db set ro --replicas 1
wait_for 60 has_members serving
ok 'clients wait for their last write' \
    client last_write "$(process_of "$(members serving)" startup)"
gateway_stop

start --renew-after 1s --drain 1s || bail 'no gateway'
quietly pagefs db start ro
old=$(members serving)
ok 'a renewal refuses nobody, and ends only idle sessions' client renewal
ok '... and the old branch goes' wait_for 60 has_no_branch "$old"
gateway_stop
done_testing
