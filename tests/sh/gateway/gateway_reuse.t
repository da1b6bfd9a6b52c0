#!/bin/bash
# tier: full
# Work that the gateway does only once: asking Postgres for its version, setting up the role of a
# template's copies, and starting the server of a reset. None of it gives a database more rights.
# sanitizers: yes
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/../gateway_lib.sh"
. "$(dirname "$0")/../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop log_connections=on <<'SQL'
create role app;
create table notes as select 'private' note;
create foreign data wrapper dummy;
create server billing foreign data wrapper dummy;
create user mapping for public server billing options (password 'secret');
SQL
sql "$port" 'drop database postgres' -d shop # each one costs time

# A postgres that notes its first argument.
mkdir "$T/bin" && install -m666 /dev/null "$T/calls"
# shellcheck disable=SC2016 # for the script
printf '#!/bin/sh\necho "$1" >>%s\nexec %s "$@"\n' "$T/calls" "$PGBIN/postgres" >"$T/bin/postgres"
chmod 755 "$T/bin/postgres"
calls() { grep -cx -- "$1" "$T/calls"; }
start_gateway() { gateway_start --volume "shop=$m" --bindir "$T/bin" "$@" || bail 'no gateway'; }
start_gateway

# ---- templates -----------------------------------------------------------------------------------

# sessions NAME: how many its present server has had.
sessions() {
    awk '/starting PostgreSQL/ { n = 0 } /connection authorized/ { n++ } END { print n }' \
        "$m/branches/$1/data/"*.log
}
secrets='select count(umoptions) from pg_user_mappings'
bypasses() { at "$(pagefs db url "$1")" 'select rolbypassrls from pg_roles where rolname = user'; }

super=$(pagefs db create super --max-age 1h --superuser)
first=$(pagefs db create first --max-age 1h --role app)
second=$(pagefs db create second --max-age 1h)
is "$(sessions second)" 1 "a template's copy is set up in one session"
ok '... and its role owns the tables' at "$second" 'alter table notes add column mine int'
is "$(at "$second" "select string_agg(rolname, ' ') from pg_roles where rolname ~ '^pagefs_'")" \
    "$(field second user)" '... with no role of another database beside it'
is "$(at "$second" "$secrets")" 0 "... and no secrets, though a superuser's template came first"
is "$(at "$super" "$secrets")" 1 'a superuser gets the cluster as it is'
is "$(at "$first" 'select user') $(bypasses first) $(bypasses second)" 'app t f' \
    "a role of the source has a URL, and only that database's own role bypasses row security"
fails 2 'pg_hba.conf' '... and gets into no other copy' \
    "$PGBIN/psql" -Xw -h "$T/run/$(field second user)" -p 5432 -U app -d shop -c ''

sql "$port" 'create table guarded (); alter table guarded enable row level security;
    alter extension plpgsql add table guarded' -d shop
quietly pagefs -V "$m" branch create guarded
quietly pagefs db create third --from guarded --max-age 1h --role app
is "$(bypasses third)" f "no role bypasses the row security of a superuser's table"

# ---- the version ---------------------------------------------------------------------------------

is "$(calls --version)" 1 'Postgres was asked for its version once'
cp -p "$T/bin/postgres" "$T/wrapper"
printf '#!/bin/sh\necho "postgres (PostgreSQL) 77.1"\n' >"$T/bin/postgres"
fails 1 'those of 77.1' '... and is asked again when it has changed' pagefs db create other
cp "$T/wrapper" "$T/bin/postgres"

# ---- resets --------------------------------------------------------------------------------------

role=$(field second user) starts=$(calls -D)
quietly pagefs db reset second
is "$(at "$second" 'table notes') $(($(calls -D) - starts))" 'private 1' 'a reset starts one server'
is "$(stat -c '%U %a' "$T/run/$role") $(<"$T/run/$role.hba")" \
    "root 700 local all $role scram-sha-256" '... whose socket is private'
fails 2 'pg_hba.conf' '... and which no longer trusts superusers' \
    "$PGBIN/psql" -Xw -h "$T/run/$role" -p 5432 -U postgres -d shop -c ''
is "$(at "$(pagefs db url second --role app)" 'select user')" app '... but admits a further role'
is "$(pagefs db list -j | jq .servers) $(find "$T/run" -mindepth 1 -maxdepth 1 | wc -l)" '4 8' \
    '... and nothing is left of the temporary database'
server=$(server_of second)
gateway_stop KILL 2>/dev/null
start_gateway
is "$(at "$second" 'table notes') $(server_of second)" "private $server" 'it outlives the gateway'
gateway_stop KILL 2>/dev/null
adopt "$server" && rm -r "${T:?}/run/$role"
PAGEFS_FAILPOINT=db-taken-over start_gateway
is "$(at "$second" 'table notes')" private '... and is replaced if it has lost its socket'

at "$second" 'delete from notes'
{ gateway_call db.reset '{"name": "second"}' && wait "$gateway_pid"; } >/dev/null 2>&1
server=$(server_of second)
start_gateway
ok 'a server that was taken over, but not admitted, is ended' ended "$server"
is "$(at "$second" 'table notes')" private '... and the reset holds'

# The client that waits for the only place holds the database, which the reset needs back.
gateway_stop
metrics=127.0.0.1:$(free_port)
start_gateway --max-servers 1 --wait 10min --metrics "$metrics"
# shellcheck disable=SC2016 # for the script
printf '#!/bin/sh\ntest "$1" != -D || flock %s true\nexec %s "$@"\n' "$T/calls" "$PGBIN/postgres" \
    >"$T/bin/postgres"
exec {gate}<"$T/calls" && flock "$gate"
spawn pagefs db reset second
reset=$!
is_lent() { [[ $(branches) = *pagefs-temp*second* ]] && pgrep -f "^flock $T/calls" >/dev/null; }
wait_for 60 is_lent
spawn "$PGBIN/psql" -XAtqw -c 'table notes' "$second"
waits() { [[ $(curl -sS --noproxy '*' "http://$metrics/metrics") = *'_waiting 1'* ]]; }
wait_for 60 waits
flock -u "$gate"
ok 'at the limit, a reset makes room for a client that waits' wait_for 30 ended "$reset"
ok '... and succeeds' wait "$reset"
gateway_stop
done_testing
