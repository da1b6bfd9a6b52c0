# shellcheck shell=bash disable=SC2034 # variables are for the tests
# For the tests of the connection guard, after dev_lib.sh, which gives them a network of their own.

# production PORT: a server on a volume, which logs each connection.
production() {
    port=$1 m=$T/m
    mkvol "$T/shop" && mount_vol "$T/shop" "$m" && pg_init "$m/branches/main/data" -N &&
        pg_start "$m/branches/main/data" "$port" listen_addresses=127.0.0.1 log_connections=on \
            full_page_writes=on &&
        sql "$port" 'create table customers as select 555 phone' || bail 'no production'
    url=postgresql://postgres:secret@127.0.0.1:$port/postgres
    drop='alter table customers drop phone'
    connections_before=$(connections)
    export PATH=$PGBIN:$PATH
    cp "$top/tests/sh/apps/rehearse/connects.py" .
}
connections() { grep -c 'connection received' "$PGLOGS/$port.log"; }
rehearse() { pagefs rehearse -V "$m" --max-lock 1h "$@"; }

production_is_untouched() {
    is "$(connections)" "$connections_before" 'production has seen no connection'
    outputs '... and has its data' 555 sql "$port" 'select phone from customers'
    is "$(connections)" $((connections_before + 1)) '... and would have logged one'
}
