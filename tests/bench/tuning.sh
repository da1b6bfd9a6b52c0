# shellcheck shell=bash
# What each setting of `pagefs pg tune` gains: a load that it is meant for, on the tuned cluster and
# with that one setting at Postgres' default. That is recorded as the system "default".

# in_turns ROW SETTING COMMAND: COMMAND [SETTING] measures once, and leaves $value.
in_turns() {
    local variant variants=(pagefs default)
    ((pass % 2)) || variants=(default pagefs)
    for variant in "${variants[@]}"; do
        if test "$variant" = default; then "$3" "$2"; else "$3"; fi
        system=$variant result "$1" "$value"
    done
}

tuned_tpcb() {
    start_warm tpcb "$@"
    run_pgbench -c 8 -j 2
    value=$tps
    stop_server
}

# A new cluster each time, since WAL files that one setting has left would serve the next.
tuned_copy() {
    make_cluster orders # for its file of rows
    rm -rf "${root[$system]:?}/empty"
    start_server empty "$@"
    query "CREATE TABLE loaded ($orders_columns)"
    timed "$copy_orders"
    value=$(calc "$loaded_orders / $took")
    stop_server
}

# It reads a twentieth of the table's pages, all over it.
tuned_bitmap_scan() {
    local rows=$((orders / 1200))
    start_cold "$@"
    timed 'SET enable_seqscan = off' 'SET enable_indexscan = off' "SELECT count(note) FROM orders
        WHERE id = ANY (ARRAY(SELECT abs(hashint4(i) % $orders) FROM generate_series(1, $rows) i))"
    value=$(calc "$rows / $took")
    stop_server
}

case_tuning-writes() {
    in_turns tuning-images full_page_writes=on tuned_tpcb
    in_turns tuning-recycle wal_recycle=on tuned_copy
    in_turns tuning-zeros wal_init_zero=on tuned_copy
    in_turns tuning-delay wal_writer_delay=200ms tuned_copy
}

case_tuning-reads() {
    local built_in=1
    ! pg_since 18 || built_in=16
    in_turns "tuning-ahead-$system" effective_io_concurrency=$built_in tuned_bitmap_scan
}

case_tuning-io-method() {
    local pass
    pg_since 18 || die 'io_method needs Postgres 18: set PGBIN'
    for ((pass = 1; pass <= rounds; pass++)); do
        in_turns tuning-io-method io_method=worker tuned_bitmap_scan
    done
}

# ---- what tuning for transactions costs other loads ----------------------------------------------

repeated_scan() {
    start_server orders shared_buffers=64MB "$@"
    query "$scan_orders" >/dev/null
    timed "$scan_orders"
    value=$(calc "$(query "SELECT pg_relation_size('orders')") / 2 ^ 20 / $took")
    stop_server
}

# for_transactions [SETTING]: runs $load. With a setting it is the untuned variant.
for_transactions() {
    test $# = 1 || quietly pagefs settings -V "$T/volume" direct_io=yes || die 'no direct_io'
    "${load:?}" "${1-wal_sync_method=open_datasync}"
    quietly pagefs settings -V "$T/volume" direct_io=no
}

case_tuning-workload() {
    load=repeated_scan in_turns tuning-workload-scan wal_sync_method=fdatasync for_transactions
    load=tuned_copy in_turns tuning-workload-copy wal_sync_method=fdatasync for_transactions
}
