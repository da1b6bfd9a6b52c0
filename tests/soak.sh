#!/bin/bash
# Simulations and crash tests again and again, with new seeds, for SOAK_MINUTES. Ends at the first
# failure; the seed and the test's log say how to see it again. Beside them run the long tests of
# tests/soak that SOAK_TESTS names, which mostly wait.
#
#     SOAK_TESTS='NAME...' tests/soak.sh [SIMULATION... TEST.t...]
set -eu

export SOAK_MINUTES=${SOAK_MINUTES:-30}
end=$((SECONDS + SOAK_MINUTES * 60))
round=0
export SOAK=1 SIM_SECONDS=${SIM_SECONDS:-30}
mkdir -p "${TEST_LOGS:?is set by the Makefile}"
declare -A running
for name in ${SOAK_TESTS:?is set by the Makefile}; do
    bash "tests/soak/$name.t" >"$TEST_LOGS/$name.t.log" 2>&1 &
    running[$name]=$!
done
trap 'kill "${running[@]}"; wait' EXIT
while test $# -gt 0 && test $SECONDS -lt $end; do
    round=$((round + 1))
    for file in "$@"; do
        test $SECONDS -lt $end || break
        SEED_BASE=$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')
        export SEED_BASE
        printf '== round %d, %s, SEED_BASE=%s\n' "$round" "${file##*/}" "$SEED_BASE"
        prove --timer --exec tests/run-one "$file"
    done
done
code=0
for name in "${!running[@]}"; do
    wait "${running[$name]}" || code=$?
    echo "== $name.t"
    grep -E '^(ok|not ok|#)' "$TEST_LOGS/$name.t.log"
done
trap - EXIT
test "$code" = 0
echo "$round rounds, no failure"
