# shellcheck shell=bash disable=SC2034 # variables are for the tests
# For the tests of what the README promises, instead of lib.sh. Each has its own network, /srv and
# /var/lib/postgresql, so the usual ports and paths are free.
test -n "${OWN_NETWORK-}" || ! unshare -n true 2>/dev/null ||
    OWN_NETWORK=1 exec unshare -n bash "$0"
# shellcheck source=tests/sh/lib.sh
. "$(dirname "$0")/../../lib.sh"
need_postgres
need_helpers
need ip jq curl
test -n "${OWN_NETWORK-}" || skip_all 'needs network namespaces'
ip link set lo up
hide /srv 755 && hide /var/lib/postgresql 755 && cd "$T" || bail "can't hide /srv"
export PATH=$PGBIN:$PATH

production=/var/lib/postgresql/15/main
total='select sum(total) from orders'

# start_production [SETTING…]: a server on port 5432, with 1000 orders whose total is 500500.
start_production() {
    pg_init "$production" -N --wal-segsize=1 || bail 'no cluster'
    printf '%s\n' 'full_page_writes = on' "$@" >>"$production/postgresql.conf"
    pg_start "$production" 5432 || bail 'no server'
    sql 5432 'create table orders (id int primary key, customer int, total int);
        insert into orders select n, n % 10, n from generate_series(1, 1000) n'
}
