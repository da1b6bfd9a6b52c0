#!/bin/bash
# tier: full
# A user with a grant logs in to their branch with the application's password; nobody gains more.
# feature: passwords in `pg_hba.conf`
. "$(dirname "$0")/../../lib.sh"
need_postgres
need setpriv

M=$T/m port=$(free_port)
export PAGEFS_VOLUME=$M PGPASSWORD=secret
mkvol "$T/v" && mount_vol "$T/v" "$M" -o branch=main && pg_init "$M" -N && pg_start "$M" "$port" ||
    bail 'no server'
sql "$port" "create role app login password 'secret'; create role bin login password 'other'"
echo "listen_addresses = '*'" >>"$M/postgresql.conf"
printf '%s\n' 'local all all peer' 'host all all 127.0.0.1/32 md5' >"$M/pg_hba.conf"
pg_stop "$M"
install "$(command -v pagefs)" "$T/pagefs"
quietly pagefs allow nobody
quietly pagefs snapshot create old

as() { setpriv --reuid "$1" --regid nogroup --clear-groups "${@:2}"; }
log_in() { as "$1" "$PGBIN/psql" -p "$port" -U "$2" -XAtwc 'select current_user' "${@:3}"; }
find_server() {
    port=$(sed -n 4p "$M/.pagefs/branches/$1/postmaster.pid")
    adopt "$(head -n1 "$M/.pagefs/branches/$1/postmaster.pid")"
}
start() {
    quietly as nobody "$T/pagefs" branch create "$@"
    quietly as nobody "$T/pagefs" pg start "$1" && find_server "$1"
}

by_tcp() { log_in nobody "$1" -h 127.0.0.1; }

start mine
outputs "the application's role and password" app by_tcp app
PGPASSWORD=wrong fails 2 'password authentication failed' '... but no other' by_tcp app
is "$(log_in postgres postgres -c 'show listen_addresses' | tail -n1)" localhost \
    '... and only on loopback'
PGPASSWORD='' outputs 'a user without a grant logs in by peer' bin log_in bin bin
fails 2 'Peer authentication failed' '... which is all that the socket takes' log_in nobody app
quietly pagefs pg stop mine

echo 'host all postgres 127.0.0.1/32 trust' >>"$M/.pagefs/branches/mine/pg_hba.conf"
quietly as nobody "$T/pagefs" pg start mine && find_server mine
fails 2 refused 'no TCP if it needs no password' by_tcp app
quietly pagefs pg stop mine

start past --from old
fails 2 refused '... nor with the passwords of the past' by_tcp app
quietly pagefs pg stop past
done_testing
