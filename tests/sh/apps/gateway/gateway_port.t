#!/bin/bash
# tier: integration
# postgres: each version
# Real clients reach a database through the gateway's one port, with TLS, and can cancel. The guides
# to databases and pull requests do what they say. The test has a network of its own, in which
# 192.0.2.1 stands for another machine.
if test -z "${OWN_NETWORK-}" && unshare -n true 2>/dev/null; then
    OWN_NETWORK=yes exec unshare -n "$0"
fi
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../examples.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../pgbouncer.sh"
clients=$top/tests/sh/apps/gateway/clients
PATH+=:$PAGEFS_BIN/../../actionlint/bin
export NODE_PATH=$PAGEFS_BIN/../../node/node_modules:/usr/share/nodejs
jdbc=/usr/share/java/postgresql.jar
need_postgres
need ip make java pgbouncer openssl /usr/bin/python3
test -n "${OWN_NETWORK-}" || skip_all 'needs network namespaces'
test -e $jdbc || skip_all "needs $jdbc"
ip link set lo up && ip address add 192.0.2.1/32 dev lo || bail 'no network'

gateway_pg_port=6543
mkvol "$T/shop" && mount_vol "$T/shop" "$T/m" && data=$T/m/branches/main/pgdata &&
    pg_init "$data" -N && pg_start "$data" 5432 &&
    sql 5432 'create table items as select generate_series(1, 3) id;
        create role app; alter table items owner to app; grant create on schema public to app' &&
    pg_stop "$data" &&
    gateway_start --volume "$T/shop" --max-servers 1 --wait 0 --pg-listen "*:$gateway_pg_port" ||
    bail 'no gateway'
unset PGHOST PGUSER PGDATABASE
other=$(pagefs db create other) && url=$(pagefs db create app) || bail 'no database'
user=${url#*//} user=${user%%:*}
here=localhost:$PAGEFS_PG_PORT
verified="sslmode=verify-full&sslrootcert=$PAGEFS_CA"
ask() { psql -XAtq "$1" -c "$2"; }
count='select count(*) from items'

# A client that is slow to begin, as a JVM is on a busy machine.
exec {slow}<>"/dev/tcp/127.0.0.1/$PAGEFS_PG_PORT"
greet() { printf '\0\0\0%b\0\3\0\0user\0%s\0\0' "\\x$(printf %x $((15 + ${#user})))" "$user"; }
(sleep 13 && greet >&$slow && head -c1 <&$slow >"$T/slow") &
slow_client=$!
adopt $!
exec {slow}>&-

# ---- who gets in -------------------------------------------------------------------------------

outputs 'the URL works' 3 ask "$url" "$count"
outputs 'over loopback, also without TLS' 3 ask "$(url_at "$url" "$here" sslmode=disable)" "$count"
far=192.0.2.1:$PAGEFS_PG_PORT
outputs 'from elsewhere with TLS' 3 ask "$(url_at "$url" "$far" sslmode=require)" "$count"
fails 2 'requires TLS' '... but not without' ask "$(url_at "$url" "$far" sslmode=disable)" "$count"
fails 2 "FATAL:  password authentication failed for user \"$user\"\$" 'a wrong password' \
    ask "$url&password=wrong" "$count"
fails 2 'FATAL:  password authentication failed for user "postgres"$' 'another user, alike' \
    ask "$url&user=postgres" "$count"
is "$(ask "$url" "copy (select repeat('x', 9999) from generate_series(1, 500)) to stdout" |
    psql -XAt "$url" -c 'create table large (t text)' -c 'copy large from stdin' | tail -n1)" \
    'COPY 500' 'much data, in both directions'

# ---- clients -----------------------------------------------------------------------------------

sleeps() {
    test "$(ask "$url" "select count(*) from pg_stat_activity where wait_event = 'PgSleep'")" = 1
}

# cancels NAME COMMAND…: it counts the items, sleeps, and cancels that when told to.
cancels() {
    local id
    rm -f "$T/cancel"
    spawn "${@:2}"
    id=$!
    wait_for 120 eval "sleeps || ended $id"
    if [[ $2 = *psql ]]; then kill -INT $id; else touch "$T/cancel"; fi
    wait_for 60 ended $id
    like "$(<"$T/spawn.$id.log")" $'(^|\n)3\n(.*[ \n])?57014' "$1: a query, and one cancelled"
}

psql_cancels() { # NAME URL [PSQL]
    cancels "$1" "${3:-$PGBIN/psql}" -XAtq -v VERBOSITY=sqlstate "$2" -c "$count" \
        -c 'select pg_sleep(600)'
}

psql_cancels libpq "$(url_at "$url" "$here" "$verified")"
psql18=$PAGEFS_BIN/../../psql18/bin/psql
! pg_since 18 || psql18=$PGBIN/psql
if test -x "$psql18"; then
    psql_cancels 'direct TLS, and protocol 3.2' \
        "$(url_at "$url" "$here" "$verified&sslnegotiation=direct&max_protocol_version=3.2")" \
        "$psql18"
else
    skip 'direct TLS' 'needs psql 18, from conda-forge'
fi
login=${url%%@*}
PGUSER=$user PGPASSWORD=${login##*:} cancels JDBC java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
    -cp $jdbc "$clients/Cancel.java" "jdbc:postgresql://$here/postgres?$verified" "$T/cancel"
if node -e 'require("pg")' 2>/dev/null; then
    cancels node-postgres node "$clients/cancel.js" "$(url_at "$url" "$here" "$verified")" \
        "$T/cancel"
else
    skip node-postgres 'needs node and its module pg'
fi
install -m 644 "$PAGEFS_CA" "$T/ca.pem"
bouncer_start "$url" "host=localhost port=$PAGEFS_PG_PORT" 'server_tls_sslmode = verify-full' \
    "server_tls_ca_file = $T/ca.pem" || bail 'no PgBouncer'
psql_cancels PgBouncer "$(url_at "$url" "localhost:$bouncer_port" sslmode=require)"
end_process KILL "$bouncer"

wait_for 120 ended "$slow_client"
is "$(<"$T/slow")" R 'a client may take its time over the first packet'

# ---- the limit on servers ----------------------------------------------------------------------

spawn psql "$url" -c 'select pg_sleep(600)'
wait_for 120 sleeps
fails 2 'FATAL: .* its limit' 'a server too many is refused' ask "$other" "$count"
end_process INT $!
exec {guest}<>"/dev/tcp/127.0.0.1/$PAGEFS_PG_PORT"
greet >&$guest
is "$(head -c1 <&$guest)" R 'a connection is asked for its password, and gives none'
ask "$url&password=wrong" "$count" 2>/dev/null
wait_for 60 eval "pagefs db list -H | grep -P '^app\t.*\trunning\t0\t'"
outputs "... such ones don't hold a server" 3 ask "$other" "$count"
exec {guest}>&-
quietly pagefs db delete other

# ---- the commands ------------------------------------------------------------------------------

outputs 'db url' "$url" pagefs db url app
says 'is sleeping' 'db stop' pagefs db stop app
says $'^app\tmain\tsleeping\t0\t' 'db list' pagefs db list -H
outputs 'a client wakes the server' 3 ask "$url" "$count"
says 'is running' 'db start' pagefs db start app
completes app db reset ''
says 'masked' 'db mask' pagefs db mask app - <<<'delete from items where id = 1'
outputs '... under the same URL' 2 ask "$url" "$count"
json .deleted true 'db delete' pagefs db delete app --json
fails 2 'password authentication failed' '... ends the URL' ask "$url" "$count"

PAGEFS_TOKEN=$(pagefs token create alice) prints 0 'feature/login-2' docs/guides/databases.md \
    bash -eo pipefail -c "$(examples docs/guides/databases.md)"
outputs '... and leaves nothing' '' pagefs db list -H

# ---- a database for each pull request ----------------------------------------------------------

if command -v actionlint >/dev/null; then
    ok actionlint actionlint "$top/examples/pull-requests/github.yml" "$top"/.github/workflows/*.yml
else
    skip actionlint 'needs actionlint, from conda-forge'
fi

# A strict rehearsal runs two servers.
gateway_stop && gateway_start --volume "$T/shop" --max-servers 2 --pg-listen "*:$gateway_pg_port" ||
    bail 'no second gateway'
mkdir "$T/project" && cd "$T/project" || exit
# shellcheck disable=SC2016 # for make
printf '%s\n' >Makefile \
    'migrate:; psql "$$DATABASE_URL" -c "set lock_timeout = 500; alter table items add note text"' \
    'test:; test -z "$$PAGEFS_TOKEN" && psql "$$DATABASE_URL" -c "select note from items"'
# shellcheck disable=SC2016 # the point is that nothing expands it
export NUMBER=7 BRANCH='fix/@a$(id>run)`id>run`";id>run;"'
mkdir "$T/portable" && ln -s "$PAGEFS_BIN" "$T/portable/bin" && tar -czf "$T/tar" -C "$T" portable
export PAGEFS_TARBALL=file://$T/tar
job() {
    PAGEFS_CA=$(<"$PAGEFS_CA") /usr/bin/python3 -B "$clients/pipeline.py" \
        "$top/examples/pull-requests/$1.yml" "$2"
}
pagefs db create masked --mask - <<<'delete from items where id = 1' >/dev/null
PAGEFS_TOKEN=$(eval "$(grep '^    pagefs token create' "$top/docs/guides/databases.md")") ||
    bail 'no token'
for system in github gitlab; do
    says '\(2 rows\)' "$system: a request is opened" job $system test
    says '\(2 rows\).*\+    note text' '... a push migrates fresh data' job $system test
    says $'r/7/fix/_a__id_run[^\t]*\tmasked\t' '... in its own database' pagefs db list -H
    says '^Deleted' '... which goes when it is closed' job $system delete
    says '^### The migration passes.*items is locked' '... and a rehearsal' job $system rehearse
    unlike "$out$err" 'lock_timeout = 500' "... whose log has no values, nor the tool's output"
done
ok "the branch's name was never run" test ! -e run
done_testing
