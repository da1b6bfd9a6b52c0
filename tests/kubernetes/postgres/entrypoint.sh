#!/bin/bash
# Makes a cluster in $PGDATA unless there is one, and runs the server as the user postgres.
set -eu
[[ $1 != -* ]] || set -- postgres "$@"
test "$1" = postgres || exec "$@"

mkdir -p "$PGDATA"
chmod 700 "$PGDATA" || true
if test "$(id -u)" = 0; then
    chown postgres "$PGDATA"
    exec setpriv --reuid=postgres --regid=postgres --clear-groups "$0" "$@"
fi
if ! test -s "$PGDATA/PG_VERSION"; then
    # shellcheck disable=SC2086 # several arguments
    initdb --pwfile=<(echo "$POSTGRES_PASSWORD") ${POSTGRES_INITDB_ARGS-}
    echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
    echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
fi
exec "$@"
