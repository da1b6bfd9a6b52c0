# shellcheck shell=bash
# What a database from the gateway costs: the time to its first query, and that among many others.
# The commands are those of a user, so the times include their TLS and their logins.

db_siblings=${BENCH_DB_SIBLINGS:-1000}
db_work=$T/databases
db_data=$db_work/m/branches/main/data

# db_begin SCALE: a gateway, and a parent that has been stopped
db_begin() {
    mkdir "$db_work" && mkvol "$db_work/shop" &&
        mount_vol "$db_work/shop" "$db_work/m" -o "$mount_options" && pg_init "$db_data" -N &&
        echo 'autovacuum = off' >>"$db_data/postgresql.conf" &&
        pg_start "$db_data" $port wal_level=minimal max_wal_senders=0 || die 'no parent'
    pgbench -q -i -I dtGvp -s "$1"
    pg_stop "$db_data" && pg_start "$db_data" $port && pg_stop "$db_data" &&
        pagefs gc -V "$db_work/shop" >/dev/null &&
        gateway_start --volume "$db_work/shop" --rate 10000 --max-servers 8 || die 'no gateway'
}

db_end() {
    gateway_stop TERM && umount_vol "$db_work/m" && rm -rf "$db_work" "$T/gateway" ||
        die 'the gateway does not end'
    unset PAGEFS_URL PAGEFS_CA PAGEFS_TOKEN
}

db_query() { "$PGBIN/psql" -XAtqw -v ON_ERROR_STOP=1 -c "$2" "$1" || die "failed: $2"; }

# db_first NAME SQL [OPTION…]: leaves the seconds to the end of that query in $took, and $url
db_first() {
    local start=$EPOCHREALTIME
    url=$(pagefs db create "$1" "${@:3}") || die "no database $1"
    db_query "$url" "$2" >/dev/null
    took=$(calc "$EPOCHREALTIME - $start")
}

# ---- to the first query --------------------------------------------------------------------------

# db_once ROW [OPTION…]
db_once() {
    db_first once 'SELECT abalance FROM pgbench_accounts WHERE aid = 1' "${@:2}"
    result "$1" "$took"
    quietly pagefs db delete once || die 'it is not deleted'
}

# with_gateway COMMAND…: for $PAGEFS_VOLUME
with_gateway() {
    gateway_start --volume "shop=$PAGEFS_VOLUME" --max-servers 12 || die 'no gateway'
    "$@"
    gateway_stop TERM && rm -rf "$T/gateway" || die 'the gateway does not end'
    unset PAGEFS_URL PAGEFS_CA PAGEFS_TOKEN
}

# Four clients have worked for $seconds since a checkpoint, and go on.
db_from_busy() {
    local clients round
    spawn "$PGBIN/pgbench" -p $port -n -c 4 -j 2 -T 600
    clients=$!
    for ((round = 0; round < rounds; round++)); do
        query CHECKPOINT
        sleep "$seconds"
        db_once "$@"
    done
    kill -ALRM "$clients"
    wait "$clients" || die "$(<"$T/spawn.$clients.log")"
}

case_db-create() {
    local round url took
    db_begin "$scale"
    for ((round = 0; round < 3 * rounds; round++)); do db_once db-create-stopped; done
    pg_start "$db_data" $port || die 'the parent does not start'
    db_from_busy db-create-busy
    db_first opener 'SELECT 1' --max-age 1min
    db_from_busy db-create-shared --max-age 1min
    quietly pagefs -V "$db_work/shop" pg keep-warm main || die 'it is not kept warm'
    db_from_busy db-create-warm
    pg_stop "$db_data" || die 'the parent does not stop'
    db_end
}

# ---- many ----------------------------------------------------------------------------------------

# db_written NAME NUMBER: it changes one row in a hundred of its first pages, and sleeps
db_written() {
    db_first "$1" "UPDATE pgbench_accounts SET abalance = abalance + 1
        WHERE aid IN (SELECT generate_series($2 % 100, 10000, 100));
        SELECT sum(abalance) FROM pgbench_accounts WHERE aid <= 10000"
    pagefs db stop "$1" >/dev/null || die "$1 does not stop"
}

# db_make_siblings FIRST STEP LAST [ROW]
db_make_siblings() {
    local i url took
    for ((i = $1; i <= $3; i += $2)); do
        db_written "sibling/$i" "$i"
        test -z "${4-}" || result "$4" "$took"
    done
}

case_db-many() {
    local timed=$(((db_siblings + 49) / 50))
    db_begin $((scale / 2))
    db_make_siblings 1 1 $timed db-first
    db_make_siblings $((timed + 1)) 2 $((db_siblings - timed)) &
    db_make_siblings $((timed + 2)) 2 $((db_siblings - timed))
    wait "$!" || die 'a sibling has failed'
    db_make_siblings $((db_siblings - timed + 1)) 1 "$db_siblings" db-last
    result db-siblings "$(pagefs db list -j | jq '.databases | length')"
    result db-space $(($(du -sm "$db_work/shop" | cut -f1)))
    db_end
}

case_test-suite() {
    local row on value
    env -u PAGEFS_NAMESPACE "$here/test_suite.t" >"$T/suite.log" 2>&1 || die "$(<"$T/suite.log")"
    while read -r _ row on value; do
        system=$on result "$row" "$value"
    done < <(grep ^result "$T/suite.log")
    note "    $(grep requests: "$T/suite.log")"
}
