#!/bin/bash
# tier: full
# `pagefs db` repeats requests safely, and keeps its token to itself. The gateway is a mock.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need python3 curl
unset PAGEFS_URL PAGEFS_TOKEN PAGEFS_CA

spawn python3 -B "$top/tests/sh/apps/gateway/clients/unreliable.py" "$T"
wait_for 60 test -s "$T/port" || bail 'no mock'
at=127.0.0.1:$(<"$T/port")
db() { : >"$T/requests" && PAGEFS_URL=$1 pagefs db "${@:2}"; }
requests() { cut -d' ' -f1 "$T/requests" | uniq -c | xargs; }

fails 1 'Set PAGEFS_URL' 'without a gateway' pagefs db list
fails 1 "PAGEFS_TOKEN isn't set" 'without a token' db "http://$at/good" list
export PAGEFS_TOKEN=secret
fails 1 'use https' 'plain HTTP is for loopback only' db "http://0.0.0.0:${at#*:}/good" list
fails 1 'must look like' '... and there is no doubt about the host' db "http://$at@$at/good" list
PAGEFS_TOKEN=$'a\r\nX: b' fails 1 'no token' 'a token is one line' db "http://$at/good" list
fails 2 'soon' 'a wrong expiry' db "http://$at/good" create a --expires soon
outputs '... nothing is sent' '' requests

url='postgresql://u:p%40ss@[::1]:1/a%20b?sslmode=require'
http_proxy=http://$at outputs 'a lost answer, a pause and a proxy in trouble' "$url" \
    db "http://$at/flaky/" create a
is "$(requests) $(sort -u "$T/requests" | wc -l)" '4 /flaky/v1/db.create 1' '... under one key'
fails 1 'too many servers' 'a refusal' db "http://$at/full" start a
is "$(requests)" '1 /full/v1/db.start' "... isn't repeated"
fails 1 'redirects' 'a redirect' db "http://$at/moved" create a
is "$(requests)" '1 /moved/v1/db.create' "... isn't followed"
fails 1 'no URL' 'a URL is one line' db "http://$at/lines" create a

# shellcheck disable=SC2016 # for the inner shell
PGHOSTADDR=127.0.0.2 PGSERVICE=other outputs 'run sets the variables' \
    "$url u p@ss ::1 1 a b require ." db "http://$at/good" run sh -c \
    'echo $DATABASE_URL $PGUSER $PGPASSWORD $PGHOST $PGPORT $PGDATABASE $PGSSLMODE \
        .$PGHOSTADDR$PGSERVICE'
fails 7 '^$' '... passes the exit code on' db "http://$at/good" run -- sh -c 'exit 7'
is "$(requests)" '1 /good/v1/db.create 1 /good/v1/db.delete' '... and deletes the database'
fails 127 "$T/none" 'a command that is missing' db "http://$at/good" run -- "$T/none"
is "$(requests)" '1 /good/v1/db.create 1 /good/v1/db.delete' '... likewise'
fails 125 'too many servers' 'no database, no command' db "http://$at/full" run -- true

: >"$T/requests"
PAGEFS_URL=http://$at/good spawn pagefs db run --expires 1s -- sleep 600
runner=$!
ok 'the expiry is renewed' wait_for 60 awk 'END { exit NR < 3 }' "$T/requests"
kill -TERM $runner
wait $runner
is "$? $(requests | sed 's/^[0-9]* //')" '143 /good/v1/db.create 1 /good/v1/db.delete' \
    'a signal ends the command, and then the database'

# ---- the client for sh and curl ------------------------------------------------------------------

small=$top/tools/web/static/pagefs-db.sh
db() { : >"$T/requests" && PAGEFS_URL=$1 "$small" "${@:2}"; }
fails 1 'use https' 'sh: plain HTTP is for loopback only' db "http://0.0.0.0:${at#*:}/good" url a
fails 2 'no option --to' 'sh: a wrong option' db "http://$at/good" create a --to b
fails 2 'one database' 'sh: two names' db "http://$at/good" delete a b
outputs 'sh: a gateway in trouble' "$url" db "http://$at/flaky2/" create a
is "$(requests) $(sort -u "$T/requests" | wc -l)" '4 /flaky2/v1/db.create 1' '... under one key'
fails 1 'status 307' "sh: a redirect isn't followed" db "http://$at/moved" create a
fails 1 'no URL' 'sh: a URL is one line' db "http://$at/lines" create a
fails 125 'too many servers' 'sh: no database, no command' db "http://$at/full" run -- true
# shellcheck disable=SC2016 # for the inner shell
is "$(PGSERVICE=other db "http://$at/good" run sh -c 'echo $(cat) $PGUSER $PGPASSWORD $PGHOST \
    $PGPORT $PGDATABASE $PGSSLMODE .$PGSERVICE; exit 7' <<<input) $?" \
    'input u p@ss ::1 1 a b require . 7' 'sh: run passes on input, variables and the exit code'
: >"$T/requests"
PAGEFS_URL=http://$at/good spawn "$small" run -- sh -c "touch '$T/runs'; exec sleep 600"
runner=$!
wait_for 60 test -e "$T/runs" && kill -TERM $runner
wait $runner
is "$? $(requests)" '143 1 /good/v1/db.create 1 /good/v1/db.delete' '... and a signal'
done_testing
