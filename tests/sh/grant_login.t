#!/bin/bash
# A user with a grant logs in to their branch with the application's password; nobody gains more.
# feature: passwords in `pg_hba.conf`
. "$(dirname "$0")/lib.sh"
need_postgres
need setpriv

M=$T/m port=$(free_port)
export PAGEFS_VOLUME=$M PGPASSWORD=secret
mkvol "$T/v" && mount_vol "$T/v" "$M" -o branch=main && pg_init "$M" -N && pg_start "$M" "$port" ||
    bail 'no server'
sql "$port" "create role app login password 'secret';
    create role nobody login; create role bin login"
printf '%s\n' 'local all all peer' 'host all postgres 127.0.0.1/32 trust' \
    'host all all 127.0.0.1/32 md5' >"$M/pg_hba.conf"
pg_stop "$M"
install "$(command -v pagefs)" "$T/pagefs"
quietly pagefs allow nobody && quietly pagefs allow @staff
quietly pagefs snapshot create old

as() { setpriv --reuid "$1" --regid nogroup --groups "${GROUP-nogroup}" "${@:2}"; }
log_in() { as "$1" "$PGBIN/psql" -p "$port" -U "$2" -XAtwc 'select current_user' "${@:3}"; }
find_server() {
    port=$(sed -n 4p "$M/.pagefs/branches/$1/postmaster.pid")
    adopt "$(head -n1 "$M/.pagefs/branches/$1/postmaster.pid")"
}
start() {
    quietly as nobody "$T/pagefs" branch create "$@"
    quietly as nobody "$T/pagefs" pg start "$1" && find_server "$1"
}

start mine
outputs "the application's role and password" app log_in nobody app
PGPASSWORD=wrong fails 2 'password authentication failed' '... but no other' log_in nobody app
GROUP=staff outputs '... also for a group with a grant' app log_in daemon app
fails 2 'Permission denied' '... and not for others' log_in daemon app
fails 2 'authentication failed' 'no superuser by trust or peer' log_in nobody postgres
fails 2 'refused' '... and no TCP' log_in nobody postgres -h 127.0.0.1
for user in nobody postgres bin; do
    outputs "$user still logs in by peer" $user log_in $user $user
done
quietly pagefs branch reset mine --discard --restart && find_server mine
outputs 'a restart keeps the way in' app log_in nobody app
fails 2 'Permission denied' '... and keeps others out' log_in daemon app
quietly pagefs pg stop mine

start past --from old
outputs 'a copy of the past' app log_in nobody app
fails 2 'Permission denied' '... admits nobody without a grant' log_in bin app
quietly pagefs pg stop past
done_testing
