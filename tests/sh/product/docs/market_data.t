#!/bin/bash
# tier: full
# The commands of docs/guides/market-data.md, and what it promises of them.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../examples.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../market.sh"

step() {
    local line
    while read -r line; do
        eval "${line//\/usr\/share\/doc\/pagefs/$top}" </dev/null || return
    done < <(examples docs/guides/market-data.md "$1")
}
export READER_PASSWORD=secret PGPASSWORD=secret LIVE_URL='' PAST_URL=''
cd "$T" || exit
market_up cache_size=4M,flush_journal=4M
at '' "copy (select s, t, (random() * 1e9)::int from generate_series(1, 30) s,
    generate_series(timestamptz '2025-01-01', '2026-12-31', '1h') t) to stdout csv" >prices.csv
sum_of() { awk -F, "$1"' { sum += $3 } END { printf "%.0f", sum }' prices.csv; }
sum='select sum(cents) from prices'

ok 'one table' step 1
at '' checkpoint && quietly pagefs sync
layers_fit() { test "$(find local -name '*.delta' -exec cat {} + | wc -c)" -le $((4 << 20)); }
ok 'the disk keeps no more than it may' wait_for 60 layers_fit
ok '... of much more in the bucket' test "$(kib store)" -gt 12000
market_down
market_up cache_size=256M --idle 3s

ok 'replicas' step 2
market_down
market_up cache_size=256M --idle 3s
# fetch NAME WANTED URL QUERY: leaves the bytes that it took in $bytes.
fetch() {
    at "$3" "explain $4" >/dev/null
    bytes=$(home fetched_bytes)
    outputs "$1" "$2" at "$3" "$4"
    bytes=$(($(home fetched_bytes) - bytes))
    diag "$bytes bytes"
}
fetch 'a cold month' "$(sum_of /,2025-06/)" "$LIVE_URL" \
    "$sum where ts >= '2025-06-01' and ts < '2025-07-01'"
month=$bytes
fetch 'a query that spans years' "$(sum_of 1)" "$LIVE_URL" "$sum"
years=$bytes
ok "... and the month fetched a part of the table's 10 MiB" test $((month * 3)) -lt $((10 << 20))
fetch 'another server' "$(sum_of 1)" '' "$sum"
ok '... shares the cache' test $((bytes * 10)) -lt "$years"

outputs 'a new month disturbs no query' t psql -XAtq -v ON_ERROR_STOP=1 "$LIVE_URL" <<'END'
begin;
select count(*) from prices \gset
\! psql -XAtq -c "select add_months('2027-01-01', '2027-01-01')" -o /dev/null
do $$ begin
    for i in 1..400 loop
        exit when exists (select from pg_class where relname = 'prices_2027_01');
        perform pg_sleep(0.05);
    end loop;
end $$;
select exists (select from pg_class where relname = 'prices_2027_01');
END
ok 'the replicas sleep' wait_for 60 has_field live state sleeping

ok 'a snapshot, and a revision' step 3
outputs '... which the snapshot lacks' "$(sum_of 1)" at "$PAST_URL" "$sum"
PGOPTIONS=-cpagefs.min_lsn=now outputs '... and replicas have' t \
    at "$LIVE_URL" "select ($sum) < $(sum_of 1)"
ok 'room for many workers' step 4
outputs '... is there' 410 at "$PAST_URL" 'show max_connections'

quietly pagefs db delete rerun && quietly pagefs db delete live
at '' "drop table $(seq -s, -f prices_2025_%02g 12)" && at '' checkpoint
quietly pagefs retention --time 0 && quietly pagefs gc --now
outputs 'the snapshot outlasts the retention, and dropped partitions' "$(sum_of 1)" \
    pagefs db run --from study-42 --read-only --role reader -- psql -XAtc "$sum"
before=$(kib store)
quietly pagefs snapshot delete study-42
# Half of the prices are gone; the catalogs and the WAL stay.
has_shrunk() { pagefs gc --now && test $((before - $(kib store))) -gt $((before / 3)); }
ok '... which leave the bucket with it' wait_for 60 has_shrunk
market_down
done_testing
