# shellcheck shell=bash disable=SC2154
# For the tests of undo on the application in tracker.sql.
. "$(dirname "$0")/spared.sh"
q '' -f "$(dirname "$0")/tracker.sql" || bail 'no tracker'

# Each argument is a call in a transaction of its own.
app() { for call; do q "call $call" || bail "$call"; done; }
# leaves QUERY ANSWER NAME: and the application's own check finds no fault.
leaves() { is "$(q "$1"), faults: $(q 'table faults')" "$2, faults: none" "$3"; }
