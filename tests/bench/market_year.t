#!/bin/bash
# A year of prices by the minute, as in docs/guides/market-data.md. It prints the table "a year of
# prices" of docs/figures.md. As root:
#
#     PAGEFS_BIN=$PWD/build/gcc-release/bin tests/bench/market_year.t [SYMBOLS]
#
# The year takes a minute or two, so the retention and the replicas' renewal are cut to seconds.
. "$(dirname "$0")/../sh/lib.sh"
. "$(dirname "$0")/../sh/gateway_lib.sh"
. "$(dirname "$0")/../sh/gateway_db_lib.sh"
. "$(dirname "$0")/../sh/remote.sh"
. "$(dirname "$0")/../sh/market.sh"

symbols=${1-10}
export PGPASSWORD=secret
row() { printf '| %s | %s | %s |\n' "$@" >>"$T/table"; }
mib() { row "$1" MiB "$(awk "BEGIN { printf \"%.1f\", $2 / 1024 }")"; } # NAME KiB

# timed NAME COMMAND…
timed() {
    local began=$EPOCHREALTIME
    ok "$@"
    row "$1" s "$(awk "BEGIN { printf \"%.2f\", $EPOCHREALTIME - $began }")"
}

# ingest_month MM: a transaction for each day, in the order of time.
ingest_month() {
    psql -Xq -v ON_ERROR_STOP=1 -o /dev/null <<END
select add_months('2026-$1-01', '2026-$1-01');
select format(\$\$insert into prices select s, t, s * 10000 + random() * 1000
    from generate_series(%L, %L::timestamptz, '1min') t, generate_series(1, $symbols) s
    order by t\$\$, day, day + '23:59')
from generate_series('2026-$1-01', timestamptz '2026-$1-01' + '1 month -1 day', '1 day') day \gexec
vacuum (freeze, analyze) prices_2026_$1;
checkpoint;
END
}

# read_cold NAME CONDITION ROWS
read_cold() {
    local requests bytes
    requests=$(home fetches) bytes=$(home fetched_bytes)
    outputs "$1" "$3" at "$url" "select count(cents + 1) from prices where $2"
    row "$1" requests $(($(home fetches) - requests))
    mib '... which fetch' $((($(home fetched_bytes) - bytes) / 1024))
}

market_up cache_size=16M,flush_journal=16M --renew-after 5s
quietly pagefs retention --time 2s
at '' "$(<"$top/examples/backtests/schema.sql") alter role reader password 'secret'"
url=$(pagefs db create live --from main --replicas 2 --role reader) || bail 'no replicas'
peak=0
for month in {01..12}; do
    ok "month $month" ingest_month "$month"
    disk=$(kib "$T/local" "$T/cache" 2>/dev/null)
    peak=$((disk > peak ? disk : peak))
done
# What was replaced stays in the bucket for ten minutes, and while it is read.
is_collected() {
    pagefs gc --now && pagefs sync && bucket=$(kib "$T/store") &&
        pagefs sizes -j | jq -e "[.branches[].unique_bytes] | add * 1.1 > $bucket * 1024"
}
are_renewed() { pagefs gc && serving 2 && ! field live 'members[].branch' | grep -F "$first"; }
first=$(field live 'members[].branch')
at '' checkpoint
ok 'the last renewal' wait_for 120 are_renewed
ok 'the garbage goes' wait_for 60 is_collected
mib 'The table with its indexes, as Postgres counts it' \
    "$(at '' "select sum(pg_total_relation_size(relid)) / 1024 from pg_partition_tree('prices')")"
mib 'The bucket, with two replicas' "$bucket"
mib 'The disk' "$(kib "$T/local" "$T/cache")"
mib '... at most, at the end of a month' "$peak"
quietly pagefs db set live --replicas 1
market_down

market_up cache_size=256M
timed 'Waking the first replica with an empty cache, to its first query' at "$url" 'select 1'
at "$url" "select count(*) from prices where ts = '2026-12-31'" >/dev/null # reads the catalogs
march="ts >= '2026-03-01' and ts < '2026-04-01'"
read_cold 'Scanning a cold month' "$march" $((31 * 1440 * symbols))
read_cold 'Scanning it again' "$march" $((31 * 1440 * symbols))
read_cold 'One cold day of one symbol' \
    "symbol = 1 and ts >= '2026-07-07' and ts < '2026-07-08'" 1440
add_replica() { pagefs db set live --replicas 2 && wait_for 120 serving 2; }
timed 'Adding a replica, until it serves' add_replica
outputs 'all prices are there' $((365 * 1440 * symbols)) at "$url" 'select count(*) from prices'
market_down
printf '%s\n' '| a year of prices | unit | pagefs |' '|---|---|--:|' "$(<"$T/table")"
done_testing
