# shellcheck shell=bash
# Clocks and quantiles, and with BENCH_PROFILE=1 where the time of a row goes, on the whole machine.
# Counting slows it down.

now_ns() { echo "${EPOCHREALTIME/./}000"; }
seconds_from() { calc "($(now_ns) - $1) / 1e9"; }

# quantile Q: of the numbers on standard input
quantile() {
    sort -n | awk -v q="$1" '{ v[NR] = $1 } END { i = int(q * NR + 0.999); print v[i ? i : 1] }'
}

profiles=$progress/profiles

all_requests() {
    local volume=$T/volume
    test "$system" = pagefs || ! is_pagefs "$system" || volume=$(volume_of "$system")
    pagefs status --json "$volume" | jq -c .requests
}

# profiled COMMAND…
profiled() {
    local perfs=() code
    test -n "${BENCH_PROFILE-}" || { "$@"; return; }
    requests_before=$(all_requests)
    perf record -q -a -F 499 -B -o "$T/perf.data" &
    perfs+=("$!")
    sleep 0.5
    env --default-signal=INT perf stat -a -x, -o "$T/perf.stat" \
        -e raw_syscalls:sys_enter,sched:sched_wakeup,context-switches &
    perfs+=("$!")
    "$@"
    code=$?
    kill -INT "${perfs[@]}"
    wait "${perfs[@]}"
    requests_after=$(all_requests)
    return $code
}

# profile ROW OPERATIONS: of the command that was profiled last, as a row of a Markdown table
profile() {
    test -n "${BENCH_PROFILE-}" || return 0
    {
        printf '| %s | %s |' "$1" "$system"
        awk -F, -v n="$2" '/^[0-9]/ { printf " %.3g |", $1 / n }' "$T/perf.stat"
        # By process, since threads have names of their own.
        perf script -i "$T/perf.data" -F pid,ip 2>/dev/null | awk -v ours="$(pgrep -d'|' pagefs)" '
            { n[$1 == 0 ? "idle" : $1 !~ "^(" ours ")$" ? "rest" : $NF ~ /^ffff/]++ }
            END { printf " %d + %d | %d | ",
                100 * n[0] / NR, 100 * n[1] / NR, 100 * n["idle"] / NR }'
        jq -r --argjson before "$requests_before" --argjson n "$2" <<<"$requests_after" '
            [to_entries[] | .value = ((.value - ($before[.key] // 0)) / $n * 100 | round) / 100
                | select(.value > 0)] | sort_by(-.value)
            | map("\(.value) \(.key)") | join(", ") + " |"'
    } >>"$profiles"
    perf report -q -i "$T/perf.data" --sort comm,sym 2>/dev/null | head -n 20 >&2
}
