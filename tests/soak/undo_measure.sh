# shellcheck shell=bash disable=SC2034,SC2154
# Measures undo on incidents in real applications. The user finds the transactions with pg log
# and undoes them with --apply. After a refusal, they type the recommended command as printed, or
# else choose to restore everything else, at most three times.
#
#     right     The application shows the same as a twin that never had the mistake. Its invariants
#               hold, before and after some more ordinary work.
#     partly    Some of the mistake stays, or later work is lost. But the invariants hold, work goes
#               on, each record is whole, and it was an offered command that says so.
#     refused   No row has changed.
#     wrong     Anything else with exit status 0. With another status, it is "damaged".
#
# For each application, the test defines APP_install, APP_driver, APP_incidents, the steps APP_fill,
# APP_history and APP_afterwards, and two statements for the control: tear[APP] and breakage[APP].
#
#     ONLY='NAME…' runs only these incidents; OUTPUT=DIR keeps all that each has printed.
#     CONTROL=yes tests the oracle instead of undo.
declare -A tear breakage

start_app() {
    local dump=$APPS/$app.sql driver="${app}_driver[@]"
    q postgres "create database $app"
    if test -e "$dump"; then
        quietly "$PGBIN/psql" -X1 -v ON_ERROR_STOP=1 -f "$dump" "$app" || return
    else
        quietly "${app}_install" || return
        "$PGBIN/pg_dump" -f "$T/dump" "$app" && mv "$T/dump" "$dump"
    fi
    mkfifo "$T/$app".{in,out}
    "${!driver}" <"$T/$app.in" >"$T/$app.out" 2>"$output/$app.stderr" &
    adopt "$!"
    disown
    exec {to_app}>"$T/$app.in" {from_app}<"$T/$app.out"
    quietly usual "$app" fill
}

# work DATABASE STEPS: by the application, unless it is an UPDATE.
work() {
    local line
    [[ $2 != update\ * ]] || { q "$@"; return; }
    echo "$1 ${2//$'\n'/ }" >&"$to_app"
    while read -r line <&"$from_app" && [[ $line != @(done|failed) ]]; do
        echo "$line"
    done
    test "$line" = 'done'
}

# usual DATABASE fill|history|afterwards
usual() {
    local work=${app}_$2
    work "$1" "${!work}"
}

# view DATABASE NAME: saves what the application shows in $T/NAME.
view() { work "$1" show | sort >"$T/$2" || { cat "$T/$2" && return 1; }; }

# ---- an incident ---------------------------------------------------------------------------------

later() { steps+=("$1") marks+=("$2"); }
wrongly() { later "$@" && mistakes=${#steps[@]}; }

play() {
    local step
    for step in "${@:2}"; do
        work "$1" "$step" || return
    done
}

# replay DATABASE STEP…: in a new copy of the state before the mistake.
replay() { copy "${name}_before" "$1" && play "$@"; }

# Makes the incident happen. Sets $xids, and saves the views "twin" and "damaged".
happen() {
    local period
    copy "$app" "$name" && q postgres checkpoint || return
    usual "$name" history && copy "$name" "${name}_before" || return
    replay "${name}_twin" "${steps[@]:mistakes}" && view "${name}_twin" twin || return
    q postgres checkpoint
    period=(-d "$name" --since "$(clock)")
    play "$name" "${steps[@]:0:mistakes}" || return
    period+=(--until "$(clock)")
    play "$name" "${steps[@]:mistakes}" && view "$name" damaged || return
    pagefs pg log "${period[@]}"
    mapfile -t xids < <(pagefs pg log "${period[@]}" -j | jq -r '.. | .xid? // empty')
    test "${#xids[@]}" != 0 && ! cmp -s "$T/twin" "$T/damaged"
}

# ---- the oracle ----------------------------------------------------------------------------------

checksum() { "$PGBIN/pg_dump" -a "$name" 2>/dev/null | grep -v '^\\.*restrict ' | sort | md5sum; }

is_consistent() {
    work "$1" check >"$T/check" && ! grep -q BROKEN "$T/check" || { cat "$T/check" && return 1; }
}

in_effect() {
    if [[ $1 = !* ]]; then ! grep -q "${1:1}" "$T/undone"; else grep -q "$1" "$T/undone"; fi
}

# Each record, such as a ticket with its messages, must be as the application itself has made it:
# in the twin, before the undo, or in a replay of just the steps that are still in effect.
has_whole_records() {
    local i kept=() views=("$T"/{twin,damaged,replayed})
    for i in "${!steps[@]}"; do
        ! in_effect "${marks[i]}" || kept+=("${steps[i]}")
    done
    printf 'In effect: %s\n' "${kept[@]}"
    replay "$1_replay" "${kept[@]}" && view "$1_replay" replayed || return
    awk -F: -v undone="$T/undone" '
        FILENAME != undone { made[$0]; views[$1]++; next }
        seen[$1]++ || !($0 in made) { print "Not whole:", $0; bad = 1 }
        END {
            for (key in views)
                if (views[key] == 3 && !seen[key]) { print "Lost:", key; bad = 1 }
            exit bad
        }' "${views[@]}" "$T/undone"
}

# judge DATABASE: sets $outcome by the data alone.
judge() {
    outcome=wrong
    view "$1" undone || return
    echo 'Differences (< twin, > undone):'
    diff "$T/twin" "$T/undone" | grep '^[<>]'
    is_consistent "$1" && usual "$1" afterwards && is_consistent "$1" || return
    if cmp -s "$T/twin" "$T/undone"; then
        outcome=right
    elif has_whole_records "$1"; then
        outcome=partly
    fi
}

# The oracle must tell these apart: no mistake; nothing undone, openly and then silently; a record
# that nobody has made; and a broken invariant.
control() {
    local outcomes
    replay "${name}_good" "${steps[@]:mistakes}"
    judge "${name}_good"
    outcomes=$outcome
    judge "$name"
    outcomes+=" $outcome"
    require_openness ''
    outcomes+=" $outcome"
    q "${name}_twin" "${tear[$app]}"
    judge "${name}_twin"
    outcome="$outcomes $outcome"
    q "${name}_good" "${breakage[$app]}"
    is_consistent "${name}_good" || outcome+=' broken'
}

# ---- the user ------------------------------------------------------------------------------------

# require_openness OUTPUT: "partly" is wrong unless the user has chosen it, and the output counts
# skipped rows, or speaks of what was left in place or of later transactions.
require_openness() {
    local words='\b(left|leaves?|leaving|stays?|in place|depend[a-z]*|later transactions?)\b'
    local skipped='^public\.[^ ]+( +[0-9]+){3} +[1-9]'
    test "$outcome" = partly || return 0
    echo 'The records are whole. What undo said about the rest:'
    ((commands > 1)) && grep -iE "$words|$skipped" <<<"$1" || outcome=wrong
}

# Sets $outcome and $commands.
undo() {
    local line="pagefs undo ${xids[*]} --apply" said status before
    before=$(checksum)
    outcome=refused
    while test -n "$line" && ((commands < 4)); do
        commands=$((commands + 1))
        said=$(eval "$line" 2>&1 </dev/null)
        status=$?
        printf '$ %s\n%s\n[exit status %s]\n' "$line" "$said" "$status"
        if [[ $status = 0 && $line = *--apply* ]]; then
            judge "$name"
            require_openness "$said"
            return
        fi
        # A command that only shows or copies something may succeed, but is no undo.
        test "$status" != 0 || return
        test "$(checksum)" = "$before" || { outcome=damaged && return; }
        line=$(next_command 'restores everything else' <<<"$said")
    done
}

# ---- the run -------------------------------------------------------------------------------------

# measure COUNT APP…: none may be wrong or damaged, and COUNT must be right after two commands.
measure() {
    action=undo allowed='^(right|partly|refused)$' results=() good=0
    test -z "${CONTROL-}" || action=control allowed='^right partly wrong wrong broken$'
    for app in "${@:2}"; do
        declare -n incidents=${app}_incidents
        for name in "${incidents[@]}"; do
            [[ " ${ONLY:-$name} " = *" $name "* ]] || continue
            test -e "$T/$app.in" || start_app || bail "no $app: $(tail "$output/$app.stderr")"
            steps=() marks=() outcome='not run' commands=0 verdict=pass
            "$name"
            { happen && "$action"; } >"$output/$name" 2>&1
            [[ $outcome =~ $allowed ]] || verdict=fail
            "$verdict" "$app, $name: $outcome, commands: $commands"
            [[ $outcome != right ]] || ((commands <= 2)) || outcome='right after more commands'
            [[ $outcome != right ]] || good=$((good + 1))
            results+=("$outcome")
        done
    done
    diag "$(printf '%s\n' "${results[@]}" | sort | uniq -c)"
    test -n "${ONLY-}${CONTROL-}" ||
        ok "$good of ${#results[@]} are right within two commands" test "$good" -ge "$1"
}
