#!/bin/bash
# tier: full
# After ten times its primary's size in writes, a replica stores under a tenth of what that does.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../gateway_replicas_lib.sh"

make_production 'max_wal_size = 32MB' 'min_wal_size = 32MB' 'wal_keep_size = 64MB'
primary "create table ticks as select n, gen_random_uuid() price, repeat('x', 100) pad
    from generate_series(1, 50000) n; grant select on ticks to reader"
gateway_start --volume "shop=$m" --max-replicas 1 --renew-after 3s || bail 'no gateway'
url=$(pagefs db create ro --replicas 1 --role reader) || bail 'no replicas'

goal=$(primary "select pg_current_wal_lsn() - '0/0' + 10 * pg_database_size('shop')")
while primary_says "select pg_current_wal_lsn() - '0/0' < $goal" t; do
    primary 'update ticks set price = gen_random_uuid()' || bail 'no writes'
    primary 'vacuum ticks'
done
primary checkpoint

stored() { pagefs -V "$m" sizes --branch "$1" --json | jq -e '.branches[0].unique_bytes'; }
is_small() {
    has_members serving && ours=$(stored "$(members serving)") && theirs=$(stored main) &&
        test $((10 * ours)) -lt "$theirs"
}
digest="select md5(string_agg(price::text, '' order by n)) from ticks"
outputs "the URL has the primary's rows" "$(primary "$digest")" latest "$digest"
ok 'its replica stores under a tenth' wait_for 30 is_small
diag "the replica stores ${ours-} bytes, the primary ${theirs-}"
has_only_member() { has_branches "main $(members serving)"; }
ok '... and the earlier ones are deleted' wait_for 30 has_only_member
gateway_stop
done_testing
