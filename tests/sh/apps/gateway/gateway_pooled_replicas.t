#!/bin/bash
# tier: full
# Behind the shipped PgBouncer, no query of twenty workers fails while replicas are renewed.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../pgbouncer.sh"
need pgbouncer

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop <<<"create role reader login password 'secret'; create table t (n int)"
# A replica is due once its base is older than the retention.
quietly pagefs -V "$m" retention --time 1s
gateway_start --volume "shop=$m" --max-replicas 2 --renew-after 2s --drain 10s ||
    bail 'no gateway'
url=$(pagefs db create live --from main --replicas 2 --role reader) || bail 'no replicas'
shipped_bouncer_start "${url/@/:secret@}" 's/^server_lifetime.*/server_lifetime = 2/' ||
    bail 'no PgBouncer'

spawn /usr/bin/python3 -B "$top/tests/sh/apps/gateway/clients/pools.py" query "$pooled" "$T/enough"
workers=$! log=$T/spawn.$!.log
has_seen() {
    sql "$port" 'insert into t values (1)' -d shop && pagefs -V "$m" gc
    test "$(grep '^server' "$log" | sort -u | wc -l)" -ge "$1" || ended "$workers"
}
ok 'the workers move from replica to replica' wait_for 60 has_seen 6
touch "$T/enough"
ok '... without an error' wait "$workers" || diag "$(grep -v '^server' "$log")"
PGOPTIONS=-cpagefs.min_lsn=now fails 2 'unsupported startup parameter' \
    'PgBouncer refuses a wait that it would not pass on' at "$pooled" 'table t'
gateway_stop
done_testing
