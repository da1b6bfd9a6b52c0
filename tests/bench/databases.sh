# shellcheck shell=bash
# What a database from the gateway costs: the time to its first query, and that among many others.
# The commands are those of a user, so the times include their TLS and their logins.

databases_alone=(db-create db-many)

db_scale=${BENCH_DB_SCALE:-68} # of the parent: 1 GiB
db_siblings=${BENCH_DB_SIBLINGS:-1000}
db_depth=${BENCH_DB_DEPTH:-25}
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

# db_under_load ROW [OPTION…]: to the first write; then a TPC-B transaction, a scan of all accounts
# and 1,000 more transactions; then until no page is pending. Also notes the throughput of the
# server at $port.
db_under_load() {
    local url took start xid began
    xid=$(query 'SELECT txid_current()')
    db_first loaded 'INSERT INTO pgbench_history (tid) VALUES (0)' "${@:2}"
    result "$1" "$took"
    result "$1-parent" "$(query "SELECT (txid_current() - $xid) / $took")"
    xid=$(query 'SELECT txid_current()') start=$EPOCHREALTIME
    quietly "$PGBIN/pgbench" -n -t 1 "$url" || die 'no transaction'
    result "$1-first" "$(calc "$EPOCHREALTIME - $start")"
    began=$EPOCHREALTIME
    db_query "$url" 'SELECT sum(abalance) FROM pgbench_accounts' >/dev/null
    result "$1-scan" "$(calc "$EPOCHREALTIME - $began")"
    result "$1-scan-parent" "$(query "SELECT (txid_current() - $xid) / ($EPOCHREALTIME - $start)")"
    began=$EPOCHREALTIME
    quietly "$PGBIN/pgbench" -n -t 1000 "$url" || die 'no transactions'
    result "$1-next" "$(calc "$EPOCHREALTIME - $began")"
    until pagefs status -j | jq -e '.lazy_redo == null' >/dev/null; do sleep 0.5; done
    took=$(calc "$EPOCHREALTIME - $start")
    result "$1-settled" "$took"
    result "$1-settled-parent" "$(query "SELECT (txid_current() - $xid) / $took")"
    quietly pagefs db delete loaded || die 'it is not deleted'
}

# with_gateway COMMAND…: for $PAGEFS_VOLUME
with_gateway() {
    gateway_start --volume "shop=$PAGEFS_VOLUME" --max-servers 12 || die 'no gateway'
    "$@"
    gateway_stop TERM && rm -rf "$T/gateway" || die 'the gateway does not end'
    unset PAGEFS_URL PAGEFS_CA PAGEFS_TOKEN
}

# as_other COMMAND…: with the programs in $BENCH_OTHER, if there are any, but on the same mount
as_other() { test -z "${BENCH_OTHER-}" || system=other-pagefs PATH=$BENCH_OTHER:$PATH "$@"; }

# db_beside_other ROW: both builds copy the same moment
db_beside_other() {
    quietly pagefs snapshot create "$1" || die 'no snapshot'
    with_gateway db_under_load "$1"
    as_other with_gateway db_under_load "$1" --from "$1"
}

# Four clients have worked for a third of $seconds since a checkpoint, and go on.
db_from_busy() {
    local clients round
    spawn "$PGBIN/pgbench" -p $port -n -c 4 -j 2 -T 600
    clients=$!
    for ((round = 0; round < rounds; round++)); do
        query CHECKPOINT
        sleep "$(calc "$seconds / 3")"
        db_once "$@"
    done
    kill -ALRM "$clients"
    wait "$clients" || die "$(<"$T/spawn.$clients.log")"
}

case_db-create() {
    local round url took
    db_begin "$db_scale"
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

# ---- many, and deep ------------------------------------------------------------------------------

# db_written NAME NUMBER [OPTION…]: it changes one row in a hundred of its first pages, and sleeps
db_written() {
    db_first "$1" "UPDATE pgbench_accounts SET abalance = abalance + 1
        WHERE aid IN (SELECT generate_series($2 % 100, 10000, 100));
        SELECT sum(abalance) FROM pgbench_accounts WHERE aid <= 10000" "${@:3}"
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

# db_reads ROW NAME: the tables are larger than a server's buffers, and a mount has cached nothing
db_reads() {
    local url
    gateway_stop TERM && umount_vol "$db_work/m" &&
        mount_vol "$db_work/shop" "$db_work/m" -o "$mount_options" &&
        gateway_start --volume "$db_work/shop" && url=$(pagefs db url "$2") &&
        quietly pagefs db start "$2" || die "$2 does not start"
    "$PGBIN/pgbench" -n -S -c 2 -T $(((seconds + 7) / 8)) "$url" >"$T/pgbench.log" 2>&1 ||
        die "$(tail -n3 "$T/pgbench.log")"
    result "$1" "$(pgbench_tps)"
}

case_db-many() {
    local timed=$(((db_siblings + 49) / 50)) from=main i url took
    db_begin $(((db_scale + 6) / 7))
    for ((i = 1; i <= db_depth; i++)); do
        db_written "deep/$i" "$i" --from "$from"
        from=deep/$i
    done
    for ((i = 0; i < rounds; i++)); do
        db_reads db-depth-1 deep/1
        db_reads db-depth-25 "$from"
    done
    gateway_stop TERM && gateway_start --volume "$db_work/shop" --rate 10000 || die 'no gateway'
    db_make_siblings 1 1 $timed db-first
    db_make_siblings $((timed + 1)) 2 $((db_siblings - timed)) &
    db_make_siblings $((timed + 2)) 2 $((db_siblings - timed))
    wait "$!" || die 'a sibling has failed'
    db_make_siblings $((db_siblings - timed + 1)) 1 "$db_siblings" db-last
    result db-siblings "$(pagefs db list -j | jq "(.databases | length) - $db_depth")"
    result db-space $(($(du -sm "$db_work/shop" | cut -f1)))
    db_end
}
