#!/bin/bash
# Run tests on several releases of Postgres: each-postgres.sh 'RELEASE…' COMMAND…
#
# fetch-postgres.sh unpacks them. The logs of each are in a directory of its own in TEST_LOGS.
set -u -o pipefail
releases=$1
shift

code=0 results=()
for release in $releases; do
    logs=${TEST_LOGS:?is set by the Makefile}/postgres-$release
    if ! bin=$("$(dirname "$0")/fetch-postgres.sh" "$release") ||
        ! name=$("$bin/postgres" --version | cut -d' ' -f3); then
        results+=("Postgres $release: FAILED, since it couldn't be unpacked") code=1
        continue
    fi
    echo "== Postgres $name"
    rm -rf "$logs" && mkdir -p "$logs"
    SECONDS=0 verdict=passed
    PGBIN=$bin TEST_LOGS=$logs "$@" || verdict="FAILED (see $logs)" code=1
    results+=("Postgres $name: $verdict; $(cat "$logs"/*.log | awk '
        /^(ok |1\.\.0 ).*# SKIP/ { skipped++; next } /^ok / { good++ } /^not ok / { bad++ }
        END { printf "%d checks ok, %d not ok, %d skipped", good, bad, skipped }'), $SECONDS s")
done
printf '%s\n' "${results[@]}"
exit "$code"
