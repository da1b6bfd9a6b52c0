# For tests of pagefs-gateway; after lib.sh.

# gateway_start [OPTION…]: start one on free ports of loopback, with its state in $T/gateway, and
# export PAGEFS_URL, PAGEFS_CA, PAGEFS_TOKEN (which has all rights) and PAGEFS_PG_PORT. The URL
# names no volume, so name one with --volume. A later start has the same ports. Sets gateway_pid
# and gateway_log.
gateway_start() {
    gateway_port=${gateway_port:-$(free_port)} gateway_pg_port=${gateway_pg_port:-$(free_port)}
    spawn pagefs-gateway --state-dir "$T/gateway" --run-dir "$T/run" \
        --listen "127.0.0.1:$gateway_port" --pg-listen "127.0.0.1:$gateway_pg_port" "$@"
    gateway_pid=$! gateway_log=$T/spawn.$!.log
    wait_for 120 gateway_has_answered
    grep -q '^The gateway is ready' "$gateway_log" || { diag "$(<"$gateway_log")" && return 1; }
    # shellcheck disable=SC1091
    . "$T/gateway/address"
    PAGEFS_TOKEN=$(<"$T/gateway/first-token")
    export PAGEFS_URL PAGEFS_CA PAGEFS_TOKEN PAGEFS_PG_PORT
}
gateway_has_answered() { grep -q '^The gateway is ready' "$gateway_log" || ended "$gateway_pid"; }

# gateway_stop [SIGNAL]: returns its exit code.
# shellcheck disable=SC2120 # the signal is optional
gateway_stop() {
    kill "-${1:-TERM}" "$gateway_pid"
    wait "$gateway_pid" 2>/dev/null
}

# gateway_call OPERATION [BODY [CURL'S OPTION…]]: prints the status, a blank and the answer.
gateway_call() {
    local answer
    answer=$(curl -sS --noproxy '*' --cacert "$PAGEFS_CA" -w '%{http_code}' \
        -H "Authorization: Bearer $PAGEFS_TOKEN" --data-binary "${2-}" "${@:3}" \
        "$PAGEFS_URL/v1/$1")
    echo "${answer: -3} ${answer%???}"
}
