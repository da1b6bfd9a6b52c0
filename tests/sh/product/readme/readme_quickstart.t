#!/bin/bash
# tier: quick
# sanitizers: address
# The demo of `make quickstart`, which checks each of its own steps, and its removal.
. "$(dirname "$0")/readme.sh"

export QUICKSTART_DIR=$T/quickstart
says ', 0 are missing.*All 5000 orders are back.*It is running' 'it runs to its end' \
    "$top/tools/quickstart.sh" start
like "$out" 'No other transaction' "... and its undo doesn't suspect pgbench's work"
ok 'it is stopped' "$top/tools/quickstart.sh" stop
not_ok '... and removed' test -e "$QUICKSTART_DIR"
done_testing
