#!/bin/bash
# The command of the container in compose.yaml: a volume, Postgres on its branch main, and a
# gateway, which gets this script's arguments. The first start creates them in /var/lib/pagefs.
set -eu
name=${POSTGRES_DB:-app}
export PAGEFS_VOLUME=/var/lib/pagefs/volumes/$name
mount=/srv/pagefs
data=$mount/branches/main/data
bindir=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n1)

die() { echo "${0##*/}: $*" >&2 && exit 1; }
as_postgres() { setpriv --reuid postgres --regid postgres --init-groups "$bindir/$1" "${@:2}"; }

# A cluster gets its name only when it is complete.
create_cluster() {
    rm -rf "$data.new"
    install -d -o postgres -g postgres -m 700 "$data.new"
    as_postgres initdb --no-instructions --locale C.UTF-8 --auth-local peer \
        --auth-host scram-sha-256 "$data.new"
    echo 'host all all all scram-sha-256' >>"$data.new/pg_hba.conf"
    echo "listen_addresses = '*'" >>"$data.new/postgresql.conf"
    mv "$data.new" "$data"
}

set_up_database() {
    as_postgres psql -Xq -v ON_ERROR_STOP=1 -v name="$name" <<'SQL'
\set password `printenv POSTGRES_PASSWORD || true`
select format('create role %I login createdb', :'name')
    where not exists (select from pg_roles where rolname = :'name') \gexec
select format('create database %I owner %1$I', :'name')
    where not exists (select from pg_database where datname = :'name') \gexec
select format('alter role %I password %L', :'name', :'password') where :'password' <> '' \gexec
SQL
}

stop() {
    set +e
    trap '' TERM INT # another signal must not end the container before its data is saved
    test -z "${gateway-}" || { kill "$gateway" 2>/dev/null && wait "$gateway"; }
    pagefs pg stop main
    pagefs umount "$mount" || exit $?
}

[[ $name =~ ^[a-z][a-z0-9_]*$ ]] || die 'POSTGRES_DB may have only a to z, digits and _'
cd /
mkdir -p "${PAGEFS_VOLUME%/*}" "$mount"
install -d -o postgres -g postgres /run/postgresql
test -d "$PAGEFS_VOLUME" || mkfs.pagefs "$PAGEFS_VOLUME"
mount.pagefs "$PAGEFS_VOLUME" "$mount" -o supervise ||
    die "can't mount: has the container the device and the capabilities of compose.yaml?"
trap stop EXIT
trap 'exit 0' TERM INT
test -d "$data" || create_cluster
pagefs pg start main --port 5432
set_up_database
pagefs-gateway --listen '*:8433' "$@" &
gateway=$!
wait $gateway
