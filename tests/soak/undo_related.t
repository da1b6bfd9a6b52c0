#!/bin/bash
# soak: only by name
# Does undo name what it hasn't repaired? Ten incidents in Tiny Tiny RSS 21, which are in
# undo_related_incidents.sh. A control gets the same work without the mistake. The user undoes the
# mistake's main transactions with --apply, and after a refusal types the recommended command or
# takes the first choice, at most three times. Then ttrss_contents.sql shows which tables still
# differ from the control.
#
#     named      The JSON of the successful command has it in related, conflicts or columns.
#     missed     It differs, but isn't named.
#     needless   It is named, but doesn't differ.
#
# An incident is well reported if no table is missed, and at most three are needless. Not all can
# be, since work that only reads the mistake leaves no trace. There are no pauses: the earlier work
# ends a second before the mistake, as on a busy server.
#
#     APPS=DIR, after `tests/soak/fetch-related.sh DIR`. The user nobody must be able to read it.
#     ONLY='NAME…' runs only these incidents; OUTPUT=DIR keeps what undo printed, and the rows
#     that differ. CONTROL=yes stops each incident before the undo, and so tests only the oracle.
# shellcheck disable=SC2034,SC2154 # undo_measure.sh declares and reads the variables
. "$(dirname "$0")/../sh/lib.sh"
test -d "${APPS-}/usr/share/tt-rss" || skip_all 'needs APPS: see the top of this file'
need setpriv
. "$(dirname "$0")/undo_server.sh"
. "$(dirname "$0")/undo_measure.sh"
. "$(dirname "$0")/undo_related_incidents.sh"

# ---- the application -----------------------------------------------------------------------------

app=ttrss www=$T/share/tt-rss/www php=$APPS/usr/bin/php8.2
php_env=(env "PHPRC=$T/php.ini" PHP_INI_SCAN_DIR=
    "LD_LIBRARY_PATH=$APPS/usr/lib/$(uname -m)-linux-gnu" "PATH=$PGBIN:$PATH")
ttrss_driver=("${php_env[@]}" python3 -B "$top/tests/soak/ttrss_steps.py" "$T" "$php")
ttrss_install() { q ttrss "$(<"$APPS/usr/share/dbconfig-common/data/tt-rss/install/pgsql")"; }

# Debian's configuration, with our directories. Each request names its database.
configure() {
    mkdir -p "$T"/{share,locks,cache/{feeds,images,upload,export}} &&
        cp -a "$APPS"/usr/share/{tt-rss,php} "$T/share" &&
        rm "$www"/{config.php,feed-icons} && mkdir "$www/feed-icons" &&
        chown -R nobody "$T"/{locks,cache} "$www/feed-icons" || return
    sed -e "s|/etc/tt-rss|$T|; s|/var/lib/tt-rss|$T/locks|; s|/var/cache/tt-rss|$T/cache|" \
        -e "s|/usr/bin/php|$php|; s|%SELF_URL_PATH|http://127.0.0.1:8080/|; s|'syslog'|''|" \
        -e '/CHECK_FOR_UPDATES/s/true/false/' "$APPS/etc/tt-rss/config.php" >"$www/config.php"
    cat >"$T/database.php" <<PHP
<?php
[\$dbtype, \$dbserver, \$dbport, \$dbuser, \$dbpass] = ['pgsql', '$PGHOST', $PGPORT, '$PGUSER', ''];
\$dbname = \$_SERVER['HTTP_X_DATABASE'];
PHP
    {
        echo "extension_dir=$(echo "$APPS"/usr/lib/php/2*)"
        printf 'extension=%s\n' ctype dom fileinfo iconv intl mbstring pdo pdo_pgsql pgsql posix xml
    } >"$T/php.ini"
}

listens() { (: </dev/tcp/127.0.0.1/8080) 2>/dev/null; }

configure && ip address add 192.0.2.1/32 dev lo || bail 'no configuration'
spawn "${php_env[@]}" setpriv --reuid nobody "$php" -q -S 127.0.0.1:8080 -t "$www"
disown
wait_for 30 listens && start_app || bail "no application: $(tail "$output/ttrss.stderr")"
# The clock can't be moved, so the articles are made older.
q ttrss "update ttrss_entries set date_entered = date_entered - interval '42 days',
    date_updated = date_updated - interval '42 days'" || bail 'no old articles'

# ---- an incident ---------------------------------------------------------------------------------

mistake() { wrong_steps=$1 main=(--table "$2" --kind "$3"); }
afterwards() { later_steps=$1; }

# clone FROM TO: with the driver's cookies and feeds.
clone() { copy "$1" "$2" && cp "$T/$1.json" "$T/$2.json"; }

# Makes the incident happen in the database $name, and sets $xids.
stage() {
    local period each
    clone ttrss "$name" && q postgres checkpoint && usual "$name" history || return
    for each in control second; do
        clone "$name" "${name}_$each" || return
    done
    period=(-d "$name" --since "$(clock)")
    if [[ $wrong_steps = delete\ * ]]; then
        q "$name" "$wrong_steps"
    else
        work "$name" "$wrong_steps"
    fi || return
    period+=(--until "$(clock)")
    for each in "$name"{,_control,_second}; do
        work "$each" "$later_steps" || return
    done
    pagefs pg log "${period[@]}"
    mapfile -t xids < <(pagefs pg log "${period[@]}" "${main[@]}" -j | jq -r '.. | .xid? // empty')
    test "${#xids[@]}" != 0
}

# ---- the oracle ----------------------------------------------------------------------------------

contents() {
    "$PGBIN/psql" -XAtq -v ON_ERROR_STOP=1 -f "$top/tests/soak/ttrss_contents.sql" "$1" | sort
}

# compare DATABASE FILE: sets $differing to the tables that differ from the control. The file gets
# their rows, with "<" for those of the control.
compare() {
    contents "${name}_control" >"$T/wanted" && contents "$1" >"$T/found" || return
    diff "$T/wanted" "$T/found" | grep '^[<>]' >"$2"
    differing=$(sed 's/^. /public./; s/|.*//' "$2" | sort -u)
}

oracle_works() {
    compare "${name}_second" "$output/$name.controls.diff" && test -z "$differing" &&
        compare "$name" "$output/$name.before.diff" && test -n "$differing"
}

# ---- the user ------------------------------------------------------------------------------------

# Sets $status and $commands, and $result to the file with the last command's JSON.
follow_advice() {
    local line="pagefs undo ${xids[*]} --apply"
    commands=0
    while test -n "$line" && ((commands < 4)); do
        commands=$((commands + 1))
        result=$output/$name.$commands.json
        [[ $line = *--json* ]] || line+=' --json'
        eval "$line" >"$result" 2>"$output/$name.$commands.stderr" </dev/null
        status=$?
        printf '$ %s\n[exit status %s]\n' "$line" "$status"
        test "$status" = 1 || return 0
        line=$(next_command . <"$output/$name.$commands.stderr")
    done
}

# With --one-by-one, there is a result for each transaction.
named_tables() {
    jq -r '.related.other_tables[]?,
        ((.related.tables, .related.duplicates, .conflicts, .columns) | .[]?.table)' "$result" |
        sort -u
}

# except LINES LINES: those of the first that the second lacks.
except() { comm -23 <(echo "$1") <(echo "$2") | grep .; }

list() { diag "  $1: $(xargs <<<"${2:-none}")"; }

# Sets $outcome, and adds to the totals.
assess() {
    local before
    named='' missed='' needless=''
    before=$(checksum)
    follow_advice >>"$output/$name"
    compare "$name" "$output/$name.after.diff" || bail "$name can't be compared"
    if test "$status" != 0; then
        outcome=broken
        test "$status" != 1 || test "$(checksum)" != "$before" || outcome=refused
        return
    fi
    test -s "$result" && named=$(named_tables) || bail "$name: undo has printed no JSON"
    missed=$(except "$differing" "$named")
    needless=$(except "$named" "$differing")
    all_differing+=$(wc -w <<<"$differing") all_missed+=$(wc -w <<<"$missed")
    all_needless+=$(wc -w <<<"$needless")
    if test -n "$missed"; then
        outcome='tables missed'
    elif test "$(wc -w <<<"$needless")" -gt 3; then
        outcome='too many named'
    elif test -n "$differing"; then
        outcome='the rest is named'
    else
        outcome=repaired
    fi
}

# ---- the run -------------------------------------------------------------------------------------

declare -i all_differing=0 all_missed=0 all_needless=0
outcomes=()
for name in "${incidents[@]}"; do
    [[ " ${ONLY:-$name} " = *" $name "* ]] || continue
    "$name"
    stage >"$output/$name" 2>&1 || bail "$name doesn't happen: $(tail "$output/$name")"
    if oracle_works; then verdict=pass; else verdict=fail; fi
    "$verdict" "$name: two controls are equal, and the mistake makes a difference"
    test -z "${CONTROL-}" || continue
    assess
    verdict=fail
    test "$outcome" = broken || verdict=pass
    "$verdict" "$name: $outcome, exit status $status, commands: $commands"
    list differ "$differing"
    list named "$named"
    list missed "$missed"
    list needless "$needless"
    outcomes+=("$outcome")
done
if test -z "${CONTROL-}"; then
    diag "$(printf '%s\n' "${outcomes[@]}" | sort | uniq -c)"
    diag "Tables after an undo: $all_differing differ, $all_missed missed, $all_needless needless"
    good=$(printf '%s\n' "${outcomes[@]}" | grep -cx 'repaired\|the rest is named')
    test -n "${ONLY-}" || ok "$good incidents are well reported" test "$good" -ge 5
    test -n "${ONLY-}" || ok '... and few tables are missed' test "$all_missed" -le 8
fi
done_testing
