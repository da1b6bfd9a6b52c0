#!/bin/bash
# tier: integration
# From Postgres 17 on, logical replication continues when either end is upgraded under a writer.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
need_two_postgres 17 18
publisher=$(free_ports 2)
subscriber=$((publisher + 1))

for port in "$publisher" "$subscriber"; do
    mkvol "$T/v$port" && mount_vol "$T/v$port" "$T/$port" -o branch=main &&
        pg_init "$T/$port/data" -N --wal-segsize=1 &&
        quietly pagefs pg start main -V "$T/$port" -p "$port" --set wal_level=logical ||
        bail 'no server'
    sql "$port" 'create table acked (n int primary key)'
    # 18.6 doesn't know the option pg_attver, which 17.12 sets.
    sql "$port" 'update pg_attribute set attoptions = null where attrelid >= 16384'
done
sql "$publisher" 'create publication feed for table acked'
quietly sql "$subscriber" "create subscription feed
    connection 'host=$PGSOCKETS port=$publisher' publication feed"
writer_start "$publisher"

# Changes arrive in order, so the subscriber must then have all that was acknowledged before.
has_row() { test "$(sql "$subscriber" "select count(*) from acked where n = $1")" = 1; }
check_subscriber() {
    local last
    writer_goes_on
    last=$(tail -n2 "$T/acked" | head -n1 | cut -d' ' -f1)
    wait_for 120 has_row "$last"
    outputs "$1" "$(sql "$publisher" "select count(*) from acked where n <= $last")" \
        sql "$subscriber" "select count(*) from acked where n <= $last"
}
check_subscriber 'rows are replicated'

says 'has Postgres 18' 'the publisher is upgraded' pagefs pg upgrade main -V "$T/$publisher"
check_subscriber '... and its slot misses no commit'
says 'has Postgres 18' 'the subscriber is upgraded' pagefs pg upgrade main -V "$T/$subscriber"
check_subscriber '... and goes on where it was'
fails 1 'slots\): .*feed' 'going back would lose the slot' \
    pagefs pg upgrade main -V "$T/$publisher" --rollback

writer_stop
for port in "$subscriber" "$publisher"; do quietly pagefs pg stop main -V "$T/$port"; done
done_testing
