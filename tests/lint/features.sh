#!/bin/bash
# Each row of the table of Postgres' features has a test, and each test that is marked has its row.
# A mark is a line `# feature: FIRST CELL`; backquotes don't count.
set -eu
export LC_ALL=C
cd "$(dirname "$0")/../.."

page=docs/guides/postgres-features.md
rows=$(sed -nE '/^\|---/,$ s/^\| ([^|]*[^ |]) \|.*/\1/p' "$page" | tr -d '`' | sort)
marks=$(sed -nE 's/^ *# feature: //p' tests/sh/*/*/*.t | tr -d '`' | sort -u)
faults=$(
    awk -F '|' '/^\|/ && NF != 8 { print "this row does not have six cells:" $2 }' "$page"
    uniq -d <<<"$rows" | sed 's/^/there are two rows: /'
    comm -23 <(uniq <<<"$rows") - <<<"$marks" | sed 's/^/no test is marked "# feature: /; s/$/"/'
    comm -13 <(uniq <<<"$rows") - <<<"$marks" | sed 's/^/a test is marked, but there is no row: /'
)
if test -n "$faults"; then
    echo "$page: ${faults//$'\n'/$'\n'$page: }" >&2
    exit 1
fi
echo "features of Postgres: $(wc -l <<<"$rows") rows have tests"
