#!/bin/bash
# tier: full
# The benchmark's options reach it in its own network, and what is published is from one run.
. "$(dirname "$0")/../../lib.sh"

run env BENCH_SYSTEMS=none timeout 60 "$top/tests/bench/run.sh" --list
ok 'the cases are listed, and none is run' test "$code" = 0 -a "${out%%$'\n'*}" = tpcb-1

# model WRITERS KEPT_PERCENT NAME: of 1 TiB, with merges as fast as the writers
model() { "$PAGEFS_TEST_TOOLS/loadmodel" 1024 "$1" 250 250 "$2" | sed -n "s/^$3 //p"; }
is "$(model 16 0 runs)" "$(model 1 0 runs)" 'many writers leave no more runs than one'
ok '... which stay far below 72' test "$(model 16 0 runs)" -lt 50
is "$(model 16 99 rate)" 250.0 'appends are not slowed down'

need python3
files=(README.md docs/figures.md tests/bench/published.tsv)
(cd "$top" && cp --parents "${files[@]}" tests/bench/*.py "$T") || bail 'no copy'
publish() { python3 -B "$T/tests/bench/report.py" --publish "$@"; }
changes() { for file in "${files[@]}"; do diff "$top/$file" "$T/$file"; done; }

# measured COMMIT ROW SYSTEM VALUE…: in another run, on another machine
measured() {
    printf '%s\t%s\t%s\t2030-01-01T00:00:00Z\t'"$1"'\tan abacus\t9\t15\n' "${@:2}" >"$T/new"
}

ok 'the published measurements are published again' publish
outputs '... and the pages have their tables' '' changes
outputs '... in which no row is missing' '' env -C "$T/tests/bench" python3 -B -c '
import tables
measured = {line.split()[0] for line in open("published.tsv")}
print(*(row.name for table in tables.FIGURES for row in table.rows if row.name not in measured))'

measured abc123 tpcb-1 pagefs 500
fails 1 'tpcb-1 on ext4 is from the run of' 'a ratio from two runs is refused' publish "$T/new"
measured abc123 copy-wal pagefs 500
fails 1 'copy-wal on pagefs is from the run of' '... and so is a size in a label' publish "$T/new"
measured abc123-dirty tpcb-1 pagefs 500 tpcb-1 ext4 1000
fails 1 'clean commit' '... and a run with uncommitted changes' publish "$T/new"
outputs '... which all change nothing' '' changes

measured abc123 tpcb-1 pagefs 500 tpcb-1 ext4 1000
ok 'both sides of a ratio are replaced' publish "$T/new"
ok '... and their row names its origin' grep -qxFf - "$T/docs/figures.md" <<'END'
| TPC-B, 1 client (commit abc123, Postgres 15, another machine) | tps | 500 | 1,000 | 0.50 |
END
done_testing
