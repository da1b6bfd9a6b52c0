#!/bin/bash
# tier: full
# Work that the gateway does only once: asking Postgres for its version, and setting up the role of
# a template's copies. Neither gives a database more rights.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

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
gateway_start --volume "shop=$m" --bindir "$T/bin" || bail 'no gateway'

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

# ---- checkpoints ---------------------------------------------------------------------------------

checkpoint() { "$PGBIN/pg_controldata" "$m/branches/second/data" | grep 'checkpoint location'; }
before=$(checkpoint)
ok 'a running database is copied with --checkpoint' pagefs db create 4th --from second --checkpoint
ok '... and has made one' test "$(checkpoint)" != "$before"
fails 2 'pg_hba.conf' '... and lets no superuser in afterwards' \
    "$PGBIN/psql" -Xw -h "$T/run/$(field second user)" -p 5432 -U postgres -d shop -c ''
fails 1 'only its gateway' "... which other commands can't ask for" \
    pagefs -V "$m" branch create 5th --from second --checkpoint

# ---- the version ---------------------------------------------------------------------------------

is "$(calls --version)" 1 'Postgres was asked for its version once'
cp -p "$T/bin/postgres" "$T/wrapper"
printf '#!/bin/sh\necho "postgres (PostgreSQL) 77.1"\n' >"$T/bin/postgres"
fails 1 'those of 77.1' '... and is asked again when it has changed' pagefs db create other
cp "$T/wrapper" "$T/bin/postgres"

# ---- resets --------------------------------------------------------------------------------------

# The server that has prepared the new branch knows it only by a temporary name.
quietly pagefs db reset second
outputs "after a reset, the server has its database's paths" "$m/branches/second/data" \
    sed -n 2p "$m/branches/second/data/postmaster.pid"
gateway_stop
done_testing
