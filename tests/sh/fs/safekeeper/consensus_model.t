#!/bin/bash
# tier: models
# The model of the consensus, searched by spin to the end: no order of events breaks an assertion.
# And with a rule broken, one does.
. "$(dirname "$0")/../../lib.sh"
need spin gcc

model=$PWD/tests/spin/consensus.pml
cd "$T" || exit

# search PLANT TERMS BYTES: what spin says is in $said.
search() {
    local optimize=-O2
    test "$1" = 0 || optimize=-O0 # a fault is found sooner than its search is optimized
    spin -DPLANT="$1" -DT="$2" -DL="$3" -a "$model" >spin.log 2>&1 || bail "$(<spin.log)"
    gcc $optimize -w -DSAFETY -DCOLLAPSE -DMEMLIM=3000 -DVECTORSZ=2048 -o pan pan.c \
        >gcc.log 2>&1 || bail "$(<gcc.log)"
    said=$(./pan -m3000000 -w24 2>&1)
    diag "$(grep -E 'states, stored|assertion violated' <<<"$said")"
}

whole() {
    echo "$said"
    grep -q 'errors: 0$' <<<"$said" && ! grep -qE 'Search not completed|too small' <<<"$said"
}

found() {
    echo "$said"
    grep -q 'assertion violated' <<<"$said"
}

search 0 3 1
ok 'three terms, one byte: nothing breaks' whole
search 0 2 2
ok 'two terms, two bytes: nothing breaks' whole

while read -r plant terms bytes what; do
    search "$plant" "$terms" "$bytes"
    ok "it fails with $what" found
done <<'END'
1 2 1 a vote that is not on disk
2 3 1 too much of a journal left when a leader is followed
3 2 1 a position that is told before the sync
4 2 1 two votes in a term
END

done_testing
