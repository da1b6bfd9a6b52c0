#!/bin/bash
# tier: integration
# After a rollback of either end, logical replication doesn't go on with a gap.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
need_two_postgres 17 18
publisher=$(free_ports 2)
subscriber=$((publisher + 1))

for port in "$publisher" "$subscriber"; do
    mkvol "$T/v$port" && mount_vol "$T/v$port" "$T/$port" -o branch=main &&
        pg_init "$T/$port/data" -N --wal-segsize=1 || bail 'no cluster'
    mv "$T/$port/data/pg_wal" "$T/$port/wal" && ln -s "$T/$port/wal" "$T/$port/data/pg_wal"
    printf '%s\n' >>"$T/$port/data/postgresql.conf" 'wal_level = logical' \
        'wal_retrieve_retry_interval = 100ms'
    quietly pagefs pg start main -V "$T/$port" -p "$port" || bail 'no server'
    sql "$port" 'create table orders (id int primary key)'
    sql "$port" 'update pg_attribute set attoptions = null where attrelid >= 16384' # for 18.6
done
sql "$publisher" 'create publication feed for table orders'

upgrade() { pagefs pg upgrade main -V "$T/$1" "${@:2}"; } # PORT [OPTION…]
has_row() { test "$(sql "$subscriber" "select count(*) from orders where id = $1")" = 1; }
replicate() { sql "$publisher" "insert into orders values ($1)" && wait_for 120 has_row "$1"; }
is_synchronized() { test "$(sql "$subscriber" 'select srsubstate from pg_subscription_rel')" = r; }
subscribe() {
    quietly sql "$subscriber" "create subscription feed
        connection 'host=$PGSOCKETS port=$publisher' publication feed" &&
        wait_for 120 is_synchronized || return
    # The worker commits that state asynchronously, so the rehearsal's copy might lack it.
    sql "$subscriber" checkpoint
}
# What the messages advise.
subscribe_anew() {
    quietly sql "$subscriber" 'drop subscription feed' && sql "$subscriber" 'truncate orders' &&
        subscribe
}
rows() { sql "$1" 'table orders order by 1' | xargs; }

subscribe && replicate 1
quietly upgrade "$subscriber" && replicate 2 || bail 'no upgrade of the subscriber'
fails 1 'subscriptions\): .*feed.*copied again' 'a rollback says that rows must be copied again' \
    upgrade "$subscriber" --rollback
PAGEFS_FAILPOINT=upgrade-prepared fails 137 'disabling' 'it is killed before it takes effect' \
    upgrade "$subscriber" --rollback --ignore subscriptions,commits
quietly pagefs pg start main -V "$T/$subscriber" -p "$subscriber"
ok '... and the upgraded subscriber goes on' replicate 3
tells 0 'disabling the subscription feed' 'the subscriber is rolled back' \
    upgrade "$subscriber" --rollback --ignore subscriptions,commits
outputs '... and its subscription is disabled' f sql "$subscriber" \
    'select subenabled from pg_subscription'
subscribe_anew && replicate 4
is "$(rows "$subscriber")" '1 2 3 4' '... and the advice leaves no gap'

# Without a server, no obstacle is found beforehand.
quietly upgrade "$subscriber" && replicate 5 && quietly pagefs pg stop main -V "$T/$subscriber"
tells 0 'subscription feed.*copied again' 'a stopped subscriber is rolled back' \
    upgrade "$subscriber" --rollback --ignore commits
quietly pagefs pg start main -V "$T/$subscriber" -p "$subscriber"
outputs '... with the same result' '17|f' sql "$subscriber" \
    "select current_setting('server_version_num')::int / 10000, subenabled from pg_subscription"
subscribe_anew && replicate 6

quietly upgrade "$publisher" && replicate 7 || bail 'no upgrade of the publisher'
tells 0 'slots\): .*feed.*copied again' 'the publisher is rolled back' \
    upgrade "$publisher" --rollback --ignore slots,commits
outputs '... and has no slot at which its subscriber would skip rows' '' sql "$publisher" \
    'select slot_name from pg_replication_slots'

for port in "$subscriber" "$publisher"; do quietly pagefs pg stop main -V "$T/$port"; done
done_testing
