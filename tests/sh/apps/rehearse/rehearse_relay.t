#!/bin/bash
# tier: full
# The relay's URL, what it counts as a lock's time, and when it calls its locks exact.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
/usr/bin/python3 -c 'import psycopg' 2>/dev/null || skip_all 'needs python3-psycopg'
holds=(/usr/bin/python3 -B "$top/tests/sh/apps/rehearse/held_lock.py" "$T/ms" "${STATEMENTS:-500}")
rehearse() { pagefs rehearse -V "$m" --json --set fsync=off -- "$@" >"$T/report" 2>"$T/errors"; }
reported() { jq -c "$1" "$T/report"; }

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop fsync=off synchronous_commit=off <<<'create table t (n int); create table log (n int)'
export PGPORT=$port PGDATABASE=shop

# shellcheck disable=SC2016 # the command expands them
rehearse sh -ec 'test "$DATABASE_URL" = "${DATABASE_URL%\?*}"
    for mode in disable require; do "$0" -Xc select "$DATABASE_URL?sslmode=$mode"; done' \
    "$PGBIN/psql"
is "$(reported .exit_status)" 0 'the URL has no parameters, and works with and without TLS'

# shellcheck disable=SC2016 # the same. The bytes are an SSLRequest.
rehearse sh -c 'printf "\0\0\0\10\4\322\26\57" |
    timeout 20 openssl s_client -quiet -starttls postgres -connect "$PGHOST:$PGPORT"'
ok 'TLS within TLS is refused' grep -qa 'already negotiated' "$T/errors"

rehearse "$PGBIN/psql" -X \
    -c 'do $$ begin lock t; perform 1 / 0; exception when others then end $$' \
    -c 'do $$ begin lock t; exception when others then end $$'
is "$(reported '[.transactions[].statements[].exact]')" '[false,true]' \
    'a routine is marked as sampled only if it has released a lock'

for connection in same second; do
    "${holds[@]}" "$connection"
    direct=$(<"$T/ms")
    rehearse "${holds[@]}" "$connection"
    held=$(reported '[.transactions[].locks[].held_ns] | max / 1e6 | floor')
    diag "$connection connection: $direct ms directly, $(<"$T/ms") ms relayed, $held ms reported"
    ok "a lock's time includes both sleeps ($connection connection)" test "$held" -ge 200
    ok "... but not the relay's work" test $((held - 200)) -lt $((($(<"$T/ms") - 200) * 2 / 3))
done
done_testing
