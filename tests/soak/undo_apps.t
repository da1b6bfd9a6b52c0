#!/bin/bash
# soak: only by name
# undo on ten incidents in Debian's Mailman 3 and Roundcube, see undo_incidents.sh. None may end
# wrong, and eight must be right after two commands. The oracle is a twin database, which gets all
# work but the mistake. After a refusal, the user types the recommended command as it is printed,
# or else chooses to restore everything else.
#
#     APPS=DIR, into which these are unpacked by `apt-get download` and `dpkg -x`, with the
#     libraries that the machine lacks: mailman3 and the python3-* that it depends on,
#     python3-psycopg2, roundcube-core, php-pear, php8.2-{cli,common,intl,mbstring,pgsql,xml}
#     ONLY='NAME…' runs only these incidents; OUTPUT=DIR keeps all that each has printed.
. "$(dirname "$0")/../sh/lib.sh"
test -d "${APPS-}/usr/share/roundcube" || skip_all 'needs APPS: see the top of this file'
. "$(dirname "$0")/undo_server.sh"
. "$(dirname "$0")/undo_incidents.sh"
export ROUNDCUBE_CONFIG_DIR=$T/roundcube
mkdir "$ROUNDCUBE_CONFIG_DIR"

# ---- the applications: APP_install, and APP DATABASE STEPS ---------------------------------------

mailman_install() {
    local errors=$output/mailman.stderr
    coproc MAILMAN { exec python3 -B "$top/tests/soak/mailman_steps.py" "$T/mailman" 2>"$errors"; }
    adopt "$!"
    disown
    exec {to_mailman}>&"${MAILMAN[1]}" {from_mailman}<&"${MAILMAN[0]}" # for subshells, too
}
mailman() {
    local line
    echo "$1 ${2//$'\n'/ }" >&"$to_mailman"
    while read -r line <&"$from_mailman" && [[ $line != @(done|failed) ]]; do
        echo "$line"
    done
    test "$line" = 'done'
}

php=(env "LD_LIBRARY_PATH=$APPS/usr/lib/$(uname -m)-linux-gnu" "$APPS/usr/bin/php8.2" -n
    -d "extension_dir=$(echo "$APPS"/usr/lib/php/2*)" -d "include_path=$APPS/usr/share/php"
    -d display_errors=0 -dextension={ctype,dom,iconv,intl,mbstring,pdo,pdo_pgsql,xml})
roundcube_install() {
    cp "$APPS/etc/roundcube/defaults.inc.php" "$ROUNDCUBE_CONFIG_DIR"
    cat >"$ROUNDCUBE_CONFIG_DIR/config.inc.php" <<'PHP'
<?php $config = ['log_driver' => 'stdout', 'plugins' => [], 'db_dsnw' =>
    'pgsql://postgres@unix(' . getenv('PGHOST') . ')/' . getenv('PGDATABASE')];
PHP
    q roundcube "$(<"$APPS/usr/share/roundcube/SQL/postgres.initial.sql")"
}
roundcube() { PGDATABASE=$1 "${php[@]}" "$top/tests/soak/roundcube.php" "$2"; }

# ---- what incidents are made of ------------------------------------------------------------------

harness() { "$@" || { echo "failed: $*" && outcome='not run'; }; }
twin() { harness "$app" "${name}_twin" "$1"; }
both() { harness "$app" "$name" "$1" && twin "$1"; }
wrongly() { harness "$app" "$name" "$1"; }
wrong_sql() { harness q "$name" "$1"; }

# later STEPS: the mistake is over, and work goes on. Sets $period and $xids, as pg log shows them.
later() {
    local usual=${app}_later
    period=(-d "$name" --since "$began" --until "$(clock)")
    pagefs pg log "${period[@]}"
    mapfile -t xids < <(pagefs pg log "${period[@]}" -j | jq -r '.. | .xid? // empty')
    both "${!usual}; $1"
}

differences() {
    twin show >"$T/twin"
    "$app" "$name" show >"$T/undone"
    diff <(sort "$T/twin") <(sort "$T/undone")
}


reports_skipped() { awk '/^public\./ && $5 ~ /^[1-9][0-9]*$/ { n++ } END { exit !n }'; }

# undo ARGUMENT…: sets $outcome and $commands.
undo() {
    local line said status afterwards=${app}_afterwards
    ! differences >/dev/null || outcome='not run' # the mistake must show
    test -z "$outcome" || return
    line="pagefs undo ${*@Q} --apply"
    while test -n "$line" && ((commands < 4)); do
        commands=$((commands + 1))
        said=$(eval "$line" 2>&1 </dev/null)
        status=$?
        printf '$ %s\n%s\n[exit status %s]\n' "$line" "$said" "$status"
        test "$status" != 0 || break
        line=$(next_command 'restores everything else' <<<"$said")
    done
    test "$status" = 0 || { outcome=refused && return; }
    both "${!afterwards}"
    echo 'Differences (< twin, > undone):'
    differences | grep '^[<>]' | tee "$T/differences"
    if test -n "$outcome"; then
        outcome=wrong # the application fails
    elif test ! -s "$T/differences"; then
        outcome=right
    elif reports_skipped <<<"$said" && ! cut -c3- "$T/differences" | grep -qvE "$may_skip"; then
        outcome=partial
    else
        outcome=wrong
    fi
}

# ---- the run -------------------------------------------------------------------------------------

good=0
for app in mailman roundcube; do
    declare -n incidents=${app}_incidents
    installed=
    for name in "${incidents[@]}"; do
        [[ " ${ONLY:-$name} " = *" $name "* ]] || continue
        if test -z "$installed"; then
            q postgres "create database $app" && "${app}_install" &&
                quietly "$app" "$app" "$("${app}_fill")" || bail "no $app"
            installed=yes
        fi
        copy "$app" "$name"
        copy "$app" "${name}_twin"
        q postgres checkpoint
        began=$(clock) outcome='' commands=0 may_skip='^$'
        "$name" >"$output/$name" 2>&1
        verdict=pass
        [[ $outcome = @(right|partial|refused) ]] || verdict=fail
        "$verdict" "$app, $name: $outcome, commands: $commands"
        [[ $outcome != right ]] || ((commands > 2)) || good=$((good + 1))
    done
done
test -n "${ONLY-}" || ok "$good of 10 are right after one or two commands" test "$good" -ge 8
done_testing
