#!/bin/bash
# tier: full
# The primary's host dies at each step of the renewal of its only standby, and for comparison
# without one. This prints the longest time between two commits.
# With SIGNAL=STOP the host falls silent instead. With LOAD=yes, pgbench runs until then.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../hosts.sh"
need_postgres

test "${SIGNAL:=KILL}" = KILL || timeout=5s
hosts_up a b || bail 'no cluster'
agent_start a && settle
client_start
rows=3000
pgbench=("${mount_in[@]}" "$PGBIN/pgbench")
test -z "${LOAD-}" || quietly "${pgbench[@]}" -iq "$any"

has_logged() { sed -n "/$2/,\$p" "$T/$1.log" | grep "${3-}"; } # HOST LINE [LATER LINE]
has_new_server() { has_logged "$1" 'renewing the' 'role: starting' && part_of "$1" server; }
longest_gap() {
    tail -n "+$1" "$T/acked" |
        awk 'NR > 1 && $2 - last > gap { gap = $2 - last } { last = $2 } END { printf "%.2f", gap }'
}
# Polls more often than wait_for does, since the steps are short.
reaches() {
    local until=$((SECONDS + 90))
    until "$@" >/dev/null; do
        ((SECONDS < until)) || hosts_fail "never: $*"
        sleep 0.01
    done
}

dies_at() {
    local step=$1 old=$primary heir=a age=1s failpoint=unused from
    test "$old" = a && heir=b
    case $step in
    none) age=never ;;
    trial | asked) failpoint=ha-renewal-$step:1:hang ;;
    esac
    : >"$T/$heir.log"
    PAGEFS_FAILPOINT=$failpoint agent_start "$heir" --renew-after "$age" --end-idle-sessions
    settle && goes_on
    test -z "${LOAD-}" || spawn "${pgbench[@]}" -n -c2 -T600 "$any"
    make_due $((rows += 1000)) # the primary grows, too
    case $step in
    trial | asked) reaches has_logged "$heir" "ha-renewal-$step" ;;
    stopped) reaches has_logged "$heir" 'renewing the' ;;
    mounted) reaches has_logged "$heir" 'renewing the' 'role: starting' ;;
    started) reaches has_new_server "$heir" ;;
    esac
    from=$(acked)
    signal_part "$SIGNAL" "$old" host
    wait_for 120 status_has "$heir" ': primary'
    signal_part KILL "$old" host
    end_process KILL "${agent[$old]}"
    settle
    client_check "step $step"
    diag "step $step: $(longest_gap "$from") s, $(grep -o 'with[a-z ]* standby' "$T/$heir.log")"
    if test "$failpoint" != unused; then # a job that hangs would answer no standby
        signal_part KILL "$heir" host
        end_process KILL "${agent[$heir]}"
        agent_start "$heir" && settle
    fi
    ok '... and no branch is left over' wait_for 40 has_only || diag "$(agents_branches)"
}

for step in ${STEPS:-none trial asked stopped mounted started}; do dies_at "$step"; done
done_testing
