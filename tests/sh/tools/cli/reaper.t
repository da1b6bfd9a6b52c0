#!/bin/bash
# tier: quick
# The test runner notices a process that a test leaves behind, and ends it.
. "$(dirname "$0")/../../lib.sh"

# run_test SCRIPT
run_test() {
    echo "echo 1..${planned-1}; echo ok 1; $1" >"$T/inner.t"
    TEST_LOGS=$T TEST_RESULTS=$T/results "$top/tests/run-one" "$T/inner.t"
}

mkfifo "$T/started"
daemon="setsid sh -c 'sleep 600 & echo \$! >$T/started; wait' & cat $T/started >$T/id"
REAPER_SECONDS=0 prints 1 'left behind: sh -c sleep 600' 'a daemon that stays fails its test' \
    run_test "$daemon"
ok '... and is ended with its child' gone "$(<"$T/id")"
ok 'a process that is about to end is waited for' run_test 'sleep 0.3 &'
prints 137 'ok 1$' 'a test that is killed fails' run_test 'kill -KILL $$'
planned=2 run run_test true
outputs 'only a whole pass is recorded as one' $'failed\npassed\nfailed\nfailed' \
    cut -f3 "$T/results"
done_testing
