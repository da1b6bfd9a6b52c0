#!/bin/bash
# tier: full
# examples/backtests, made smaller, in a network of its own.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
need_postgres
need gnuplot jq
PATH+=:$PAGEFS_BIN/../../duckdb/bin
command -v duckdb >/dev/null || command -v micromamba >/dev/null ||
    skip_all 'needs duckdb, from conda-forge'
need duckdb

networks_up host || skip_all 'needs network namespaces'
WORKERS=2 SYMBOLS=4 YEARS='2024 2025' says 'the plot is' 'it runs' \
    in_net host "$top/examples/backtests/run.sh" "$T/x"
line() { grep "^run-$1" <<<"$out"; }
for name in cold warm revised; do
    like "$(line "$name:")" ' s; 4 reads from replicas[^;]*$' "$name: by replicas"
done
like "$(line away:)" '4 reads from DuckDB.*not merged yet' 'away: by DuckDB'
like "$(line repeated:)" ' s; 4 reads from snapshot[^;]*$' 'repeated: by a snapshot'
result() { line "$1|" | cut -d'|' -f2-; }
like "$(result cold) $(result revised)" '^4\|[1-9].* 4\|[1-9]' 'results are merged'
for name in warm away repeated; do
    is "$(result $name)" "$(result cold)" "$name: the same result"
done
ok 'revised: another' test "$(result revised)" != "$(result cold)"
json '[.branches[].name]' '["main"]' 'no branch of a run is left' \
    pagefs branch list -jV "$T/x/tester"
ok 'the plot has each source' grep -z 'replicas.*snapshot.*DuckDB' "$T/x/reads.svg"
done_testing
