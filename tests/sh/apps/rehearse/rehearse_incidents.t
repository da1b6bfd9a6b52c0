#!/bin/bash
# tier: full
# A strict rehearsal stops nine of ten harmful migrations for the right reason, and at most one of
# twelve safe ones.
#
# The files in incidents/ re-create public incident and bug reports, and published recipes
# (safe_*.sql), with tables and SQL of our own. The right reasons, squawk's included, are
# model-labelled. A file has these header lines, as "-- KEY: VALUE":
#
#   source      the report or recipe
#   note        where the file goes beyond its source
#   rules       an error must have one of these; "failed" is a kind, and "other" is any error
#   object      a regular expression that the text of that error must match, in either case
#   squawk      its rules that name the mistake itself, even if they predict another harm
#   known-miss  why pagefs gets this file wrong; its check passes, but it counts against the goal
#
# Three sections follow. The role migrator runs [schema] and [migration]. Between them, the role app
# runs [writes] in one session, with :n from 1 to 20.
#
# ONLY='NAME…' chooses files. SQUAWK=PATH also counts the results of that linter's default rules.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
pg_since 15 || skip_all 'needs Postgres 15'
export PATH=$PGBIN:$PATH PAGEFS_VOLUME=$m

corpus=$top/tests/sh/apps/rehearse/incidents
psql=(psql -Xqv ON_ERROR_STOP=1)
read -ra chosen <<<"${ONLY:-$(basename -s .sql "$corpus"/*.sql | xargs)}"

header() { sed -n "s/^-- $2: //p" "$corpus/$1.sql"; } # NAME KEY
section() { awk -v s="[$2]" '/^-- \[/ { on = $2 == s; next } on' "$corpus/$1.sql"; } # NAME SECTION

incidents=() safe=()
for name in "${chosen[@]}"; do
    section "$name" migration >"$T/$name.sql" || bail "no file $name.sql in $corpus"
    if [[ $name = safe_* ]]; then safe+=("$name"); else incidents+=("$name"); fi
done

# ---- production ----------------------------------------------------------------------------------

print_schemas() {
    local name
    echo 'create role migrator login; create role app login;'
    for name in "${chosen[@]}"; do
        echo "create database $name owner migrator strategy file_copy;"
        printf '\\connect %s\nset role migrator;\n' "$name"
        section "$name" schema
        echo 'grant select, insert, update, delete on all tables in schema public to app;'
        echo 'grant usage on all sequences in schema public to app;'
        echo "select 'vacuum analyze ' || relname from pg_stat_user_tables \\gexec"
        echo 'reset role;'
    done
}

print_writes() {
    local name writes n
    for name in "${chosen[@]}"; do
        writes=$(section "$name" writes)
        printf '\\connect %s\n' "$name"
        for n in {1..20}; do
            printf '\\set n %d\n%s\n' "$n" "$writes"
        done
    done
}

# The tables are filled outside the volume, so that its history has only the application's writes.
port=$(free_port)
pg_init "$T/plain" -N || bail 'no cluster'
printf '%s\n' autovacuum=off fsync=off min_wal_size=32MB >>"$T/plain/postgresql.conf"
pg_start "$T/plain" "$port" || bail 'no server'
print_schemas | quietly "${psql[@]}" -p "$port" || bail 'no tables'
pg_stop "$T/plain" || bail 'no shutdown'

mkvol "$T/volume" && mount_vol "$T/volume" "$m" || bail 'no mount'
mv "$T/plain" "$data" && pg_start "$data" "$port" fsync=on || bail 'no production'
print_writes | quietly "${psql[@]}" -p "$port" -U app || bail 'no writes'
sql "$port" checkpoint

# ---- pagefs --------------------------------------------------------------------------------------

# is_right NAME: the rehearsal that has left $code and $out ended as it should.
is_right() {
    if [[ $1 = safe_* ]]; then
        test "$code" = 0
        return
    fi
    test "$code" != 0 || return
    jq -e --arg rules "$(header "$1" rules)" --arg object "$(header "$1" object)" '
        any(.findings[];
            .severity == "error" and (.text | test($object; "i")) and
            IN(.rule, (.kind | select(. == "failed")), "other"; $rules | split(" ")[]))
        ' <<<"$out" >/dev/null
}

# check NAME CLAIM: rehearses one file. Succeeds if pagefs is right, whatever the file's mark.
check() {
    local name=$1 claim="$1 $2" known_miss
    known_miss=$(header "$name" known-miss)
    run pagefs rehearse --strict --max-lock 1h --json --show-values --database "$name" \
        --role migrator -- "${psql[@]}" -f "$T/$name.sql"
    if test -z "$out" || test "$code" -gt 2; then
        fail "$name has a full report"
    elif is_right "$name"; then
        # A stale mark would hide a later regression.
        if test -z "$known_miss"; then pass "$claim"; else fail "$claim: remove its known-miss"; fi
        return 0
    elif test -n "$known_miss"; then
        pass "$name is a known miss: $known_miss"
    else
        fail "$claim"
    fi
    diag "exit status $code${err:+: $err}"
    diag "$(jq -r '.incomplete // empty,
        (.findings[] | "\(.severity) [\(.rule // .kind)] \(.text)")' <<<"$out")"
    return 1
}

stopped=0 false_alarms=0
for name in "${incidents[@]}"; do
    check "$name" 'is stopped for the right reason' && stopped=$((stopped + 1))
done
for name in "${safe[@]}"; do
    check "$name" passes || false_alarms=$((false_alarms + 1))
done

if test -z "${ONLY-}"; then
    ok "$stopped of ${#incidents[@]} incidents are stopped for the right reason (goal: 9 of 10)" \
        test $((stopped * 10)) -ge $((${#incidents[@]} * 9))
    ok "$false_alarms of ${#safe[@]} safe migrations are stopped (goal: at most 1 of 12)" \
        test $((false_alarms * 12)) -le ${#safe[@]}
fi

# ---- squawk --------------------------------------------------------------------------------------

test -n "${SQUAWK-}" || done_testing

# These rules ask for a style or a habit, so they don't count as false alarms.
style=prefer-robust-stmts,require-statement-timeout,prefer-text-field,prefer-identity

# lint NAME: leaves the rules that object to its migration in $T/rules.
lint() {
    run "$SQUAWK" --reporter json --pg-version "$PGMAJOR.0" --exclude "$style" "$T/$1.sql"
    test -n "$out" || bail "squawk has no report on $1: $err"
    jq -r 'map(.rule_name) | unique[]' <<<"$out" >"$T/rules" || bail "squawk printed: $out"
    diag "squawk on $1: $(xargs <"$T/rules")"
}

named=0 flagged=0
for name in "${incidents[@]}"; do
    lint "$name"
    grep -qxFf <(header "$name" squawk | tr ' ' '\n') "$T/rules" && named=$((named + 1))
done
for name in "${safe[@]}"; do
    lint "$name"
    test ! -s "$T/rules" || flagged=$((flagged + 1))
done
diag "$("$SQUAWK" --version) names the cause of $named of ${#incidents[@]} incidents," \
    "and flags $flagged of ${#safe[@]} safe migrations"
done_testing
