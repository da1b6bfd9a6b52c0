# shellcheck shell=bash
# The checks of the shell tests, which print TAP. Sourced by lib.sh. None of them can be passed by
# a command that dies, or that fails for another reason than the expected one.

tap_count=0
tap_failed=0
tap_done=

diag() { printf '%s\n' "$*" | sed 's/^/# /'; }

pass() {
    tap_count=$((tap_count + 1))
    printf 'ok %d - %s\n' "$tap_count" "$*"
}

fail() {
    tap_count=$((tap_count + 1))
    tap_failed=$((tap_failed + 1))
    printf 'not ok %d - %s\n' "$tap_count" "$*"
    diag "at ${BASH_SOURCE[-1]} line ${BASH_LINENO[-2]}"
    test -z "${STOP_AT_FAILURE-}" || kill $$
    return 1
}

# plan N: says beforehand how many tests there will be; done_testing holds it to that.
plan() {
    tap_planned=$1
    printf '1..%d\n' "$1"
}

done_testing() {
    test ! -s "$T/.timeouts" || { fail 'no wait has timed out' || diag "$(<"$T/.timeouts")"; }
    test -n "${tap_planned-}" || printf '1..%d\n' "$tap_count"
    tap_done=yes
    exit $((tap_failed > 0))
}

skip_all() {
    printf '1..0 # SKIP %s\n' "$*"
    tap_done=yes
    exit 0
}

# skip NAME WHY: one check that can't be made here. tests/run lists skips, and CI allows none.
skip() {
    tap_count=$((tap_count + 1))
    printf 'ok %d # SKIP %s: %s\n' "$tap_count" "$1" "${2//$'\n'/ }"
}

# shortened WHAT: this run leaves that out, and tests/run says so at its end.
shortened() { diag "shortened: $*"; }

# bail WHY: the rest of this test makes no sense.
bail() {
    fail "goes on: $*"
    done_testing
}

# ok NAME COMMAND…: it succeeds. Its output is shown if it doesn't. The command may be a function:
# it runs in this shell, so what it sets stays.
ok() {
    local name=$1 output=$T/.output.$tap_count code
    shift
    "$@" >"$output" 2>&1
    code=$?
    if test "$code" = 0; then
        pass "$name"
    else
        fail "$name"
        diag "exit code $code of: $*"
        diag "$(<"$output")"
        return 1
    fi
}

# Of a command: its exit code, and what it says on standard error, on standard output, on either.
fails() { run "${@:4}" && ended_with "$1" "$2" "$err" "$3"; } # CODE REGEX NAME COMMAND…
prints() { run "${@:4}" && ended_with "$1" "$2" "$out" "$3"; }
tells() { run "${@:4}" && ended_with "$1" "$2" "$out$err" "$3"; }
says() { prints 0 "$@"; } # REGEX NAME COMMAND…: it succeeds

# refuse NAME WHY: a check that a broken command would pass is a fault of the test.
refuse() { fail "$1" || diag "this check proves nothing: $2" && return 1; }
matches_anything() { [[ '' =~ $1 && $'\1' =~ $1 ]]; }

# The command that was run has this exit code, and this is in that part of what it said.
ended_with() {
    if matches_anything "$2"; then
        refuse "$4" "'$2' matches anything"
    elif test "$code" = "$1" && [[ $3 =~ $2 ]]; then
        pass "$4"
    else
        fail "$4"
        diag "exit code $code (not $1)"
        diag "on standard output: $out"
        diag "on standard error: $err"
    fi
}

# json FILTER WANTED NAME COMMAND…: what jq makes of its output.
json() {
    local filter=$1 wanted=$2 name=$3
    shift 3
    run "$@"
    is "$(jq -cr "$filter" <<<"$out" 2>&1)" "$wanted" "$name"
}

# not_ok NAME COMMAND…: a predicate such as test or grep says no: exit code 1, and no output.
# Errors are checked by `fails`, so that another error doesn't pass for the expected one.
not_ok() {
    local code out err # the caller's stay
    tells 1 '^$' "$@"
}

# is GOT WANTED NAME. A command that dies prints nothing, too: `outputs NAME '' …` tells them apart.
is() {
    if test -z "$2"; then
        refuse "$3" "nothing is expected (got: $1)"
    elif test "$1" = "$2"; then
        pass "$3"
    else
        fail "$3"
        diag "     got: $1"
        diag "expected: $2"
        return 1
    fi
}

# like GOT REGEX NAME      unlike GOT REGEX NAME
like() {
    if matches_anything "$2"; then
        refuse "$3" "'$2' matches anything"
    elif [[ $1 =~ $2 ]]; then
        pass "$3"
    else
        fail "$3"
        diag "          got: $1"
        diag "doesn't match: $2"
        return 1
    fi
}

unlike() {
    if test -z "$1"; then
        refuse "$3" 'there is no text to search'
    elif [[ $1 =~ $2 ]]; then
        fail "$3"
        diag "    got: $1"
        diag "matches: $2"
        return 1
    else
        pass "$3"
    fi
}

# run COMMAND…: leaves $code, $out and $err, of which the tests that use them are the judges.
# shellcheck disable=SC2034
run() {
    "$@" >"$T/.out" 2>"$T/.err"
    code=$?
    out=$(<"$T/.out")
    err=$(<"$T/.err")
}

# outputs NAME WANTED COMMAND…: it succeeds and this is what it prints on standard output.
outputs() {
    local name=$1 wanted=$2
    shift 2
    run "$@"
    if test "$code" = 0 && test "$out" = "$wanted"; then
        pass "$name"
    else
        fail "$name"
        diag "exit code $code of: $*"
        printf '%s\n' "$wanted" >"$T/.wanted"
        printf '%s\n' "$out" >"$T/.out"
        diag "$(diff -u --label expected --label got "$T/.wanted" "$T/.out")"
        test -z "$err" || diag "$err"
        return 1
    fi
}

# wait_for SECONDS COMMAND…: tries until it succeeds. If the time runs out, the whole test fails,
# also if the caller drops the result or runs in a subshell.
wait_for() {
    succeeds_within "$@" && return
    echo "${BASH_SOURCE[-1]} line ${BASH_LINENO[-2]}: not within $1 s: ${*:2}" >>"$T/.timeouts"
    return 1
}

# The same as a condition, where both outcomes are right. It rests twice as long as a try has taken,
# up to half a second, so that asking doesn't take the processor from what is being waited for.
succeeds_within() {
    local end=$((SECONDS + $1)) least_ms=2 try_us nap
    shift
    until try_us=${EPOCHREALTIME//[.,]/} && "$@" >/dev/null 2>&1; do
        test "$SECONDS" -le "$end" || return 1
        nap=$(((${EPOCHREALTIME//[.,]/} - try_us) / 500))
        printf -v nap 0.%03d $((nap < least_ms ? least_ms : nap > 500 ? 500 : nap))
        sleep "$nap"
        least_ms=$((least_ms == 2 ? 10 : 50))
    done
}
