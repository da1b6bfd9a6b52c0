#!/bin/bash
# tier: full
# The benchmark's options reach it in the network of its own that it begins anew in, and its
# report is what docs/figures.md shows.
. "$(dirname "$0")/../lib.sh"

run env BENCH_SYSTEMS=none timeout 60 "$(dirname "$0")/../../bench/run.sh" --list
ok 'the cases are listed, and none is run' test "$code" = 0 -a "${out%%$'\n'*}" = init

need python3
machine=$(sed -n '/^Machine: /{s/^Machine: //; s/\.$//p; q}' "$top/docs/figures.md")
ok 'a table and a plot are made' python3 -B "$top/tests/bench/report.py" --page \
    "$top/tests/bench/published.tsv" "$T" "$machine"
ok '... the plot is the published one' cmp "$T/ratios.svg" "$top/docs/ratios.svg"
not_ok '... and so is the table' grep -vxFf "$top/docs/figures.md" "$T/table.md"
ok '... the plot over time' cmp "$T/sustained.svg" "$top/docs/sustained.svg"
not_ok "... and the README's table" grep -vxFf "$top/README.md" "$T/headline.md"
done_testing
