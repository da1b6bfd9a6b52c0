# shellcheck shell=bash
# A client that commits all the time, and notes each commit that was acknowledged. Sourced behind
# lib.sh.
#
#     ledger_open PORT      creates the table, and starts the client
#     ledger_check NAME     commits go on, and none is lost; prints the client's longest wait since
#                           the last check

ledger_open() {
    ledger_to=$1
    [[ $1 = *=* ]] || ledger_to="port=$1"
    ledger_ask 'create table acked (n int primary key)' || return
    spawn /usr/bin/python3 "$top/tests/sh/committer.py" "$ledger_to" "$T/acked" 0.01
    ledger_client=$! ledger_checked=1
    wait_for 60 test -s "$T/acked"
}
ledger_ask() { "$PGBIN/psql" "$ledger_to" -XAtq -v ON_ERROR_STOP=1 -c "$1"; }
ledger_lines() { wc -l <"$T/acked"; }
ledger_exceeds() { test "$(ledger_lines)" -gt "$1"; }

ledger_check() {
    local lines
    wait_for 120 ledger_exceeds $(($(ledger_lines) + 5)) || bail "$1: no commits"
    lines=$(ledger_lines)
    head -n "$lines" "$T/acked" | cut -d' ' -f1 | sort >"$T/.acked"
    ledger_ask 'table acked' | sort >"$T/.rows"
    is "$(comm -23 "$T/.acked" "$T/.rows" | wc -l)" 0 "$1: commits go on, and none is lost"
    diag "$(sed -n "$ledger_checked,${lines}p" "$T/acked" | awk '
        NR > 1 && $2 - last > pause { pause = $2 - last }
        { last = $2 }
        END { printf "%d commits; the longest pause was %.1f s", NR, pause }')"
    ledger_checked=$lines
}
ledger_close() { end_process KILL "$ledger_client"; }
