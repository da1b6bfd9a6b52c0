# shellcheck shell=bash
# A database's day: transactions, sorts, temporary tables, and loads. Most rows are rates, so that
# a higher ratio is better. A statement counts until it has committed.

# rate ROW ROWS: of what was timed last
rate() {
    result "$1" "$(calc "$2 / $took")"
    profile "$1" $(($2 / 1000))
}

# ---- transactions --------------------------------------------------------------------------------

# tpcb CLIENTS
tpcb() {
    start_warm tpcb
    run_pgbench -c "$1" -j $(($1 > 1 ? 2 : 1))
    result "tpcb-$1" "$tps"
    profile "tpcb-$1" "$transactions"
    stop_server
}

case_tpcb-1() { tpcb 1; }
case_tpcb-8() { tpcb 8; }

# VACUUM sets the hint bits that the first readers after a write would otherwise have to write.
case_select() {
    start_warm tpcb
    query VACUUM
    settle
    run_pgbench -S -c 8 -j 2
    result select "$tps"
    profile select "$transactions"
    stop_server
}

# ---- commits beside other work -------------------------------------------------------------------

has_commits() { test "$(sql $port 'SELECT count(*) > 20 FROM commits')" = t; }

# commits_during ROW SQL: four clients commit 500 rows a second. A commit counts from when it was
# due, so a stall delays all that should have come in it, as it would for users.
commits_during() {
    local clients from to
    query 'CREATE TABLE commits (n int)'
    echo 'INSERT INTO commits VALUES (1)' >"$T/commit.sql"
    spawn "$PGBIN/pgbench" -p $port -n -c 4 -R 500 -T 600 -f "$T/commit.sql" -l \
        --log-prefix="$T/commits"
    clients=$!
    wait_for 20 has_commits || die "no commits: $(<"$T/spawn.$clients.log")"
    from=$EPOCHREALTIME
    timed "$2"
    to=$EPOCHREALTIME
    kill -ALRM "$clients" # its time is up
    wait "$clients" || die "$(<"$T/spawn.$clients.log")"
    awk -v from="$from" -v to="$to" '{ end = $5 + $6 / 1e6 }
        end >= from && end - $3 / 1e6 <= to { print $3 / 1000 }' "$T/commits.$clients" >"$T/times"
    result "$1" "$(quantile 0.99 <"$T/times")"
    query 'DROP TABLE commits'
}

# The checkpoint finds up to 100 MB of changed pages; a page has 61 accounts.
case_latency() {
    start_warm tpcb
    query "SET enable_seqscan = off; UPDATE pgbench_accounts SET abalance = abalance + 1
        WHERE aid = ANY (ARRAY(SELECT generate_series(1, 61 * 600 * least($scale, 20), 61)))"
    commits_during latency-checkpoint CHECKPOINT
    stop_server
}

# ---- temporary files -----------------------------------------------------------------------------

# With the default work_mem, 4 MB.
sort_orders='SELECT count(note) FROM (SELECT * FROM orders ORDER BY customer OFFSET 0) AS sorted'

case_spill() {
    start_warm orders
    timed "$sort_orders"
    rate spill-sort $orders
    settle
    timed 'SET enable_mergejoin = off' 'SET enable_nestloop = off' \
        'SELECT max(a.reference), max(b.note) FROM orders a JOIN orders b ON a.customer = b.id'
    rate spill-join $orders
    stop_server
}

# One that is many times temp_buffers, and many small ones.
case_temp() {
    start_warm orders
    timed "CREATE TEMPORARY TABLE t AS SELECT * FROM orders WHERE id <= $loaded_orders" \
        "UPDATE t SET status = 'late' WHERE id % 4 = 0" 'SELECT sum(amount) FROM t' 'DROP TABLE t'
    rate temp $loaded_orders
    settle
    echo 'BEGIN; CREATE TEMPORARY TABLE t ON COMMIT DROP AS SELECT * FROM orders WHERE id <= 100;
        SELECT sum(amount) FROM t; COMMIT;' >"$T/temp.sql"
    seconds=$fio_seconds run_pgbench -f "$T/temp.sql"
    result temp-small "$tps"
    profile temp-small "$transactions"
    query VACUUM
    stop_server
}

# ---- in bulk -------------------------------------------------------------------------------------

copy_orders="COPY loaded FROM '$progress/cluster.files/orders'"

start_loading() {
    start_server orders
    cat "$progress"/cluster.files/* >/dev/null
    query 'CREATE TABLE loaded (LIKE orders)'
}
stop_loading() {
    query 'SET client_min_messages = warning; DROP TABLE loaded;
        DROP SCHEMA IF EXISTS dumped CASCADE'
    stop_server
}

case_copy() {
    start_loading
    timed "$copy_orders"
    rate copy $loaded_orders
    stop_loading
}

# As after a load: CREATE INDEX is the first to read the rows, so it writes their hint bits.
case_index() {
    start_loading
    query "$copy_orders"
    settle
    timed 'CREATE INDEX ON loaded (reference)'
    rate index $loaded_orders
    query 'DELETE FROM loaded WHERE id % 5 = 0'
    settle
    timed 'VACUUM loaded'
    rate vacuum $loaded_orders
    stop_loading
}

# Two tables with a primary key each.
case_dump() {
    local start
    start_loading
    start=$(now_ns)
    profiled "$PGBIN/pg_restore" -p $port -d postgres -j2 "$progress/cluster.files/dump" ||
        die 'pg_restore has failed'
    took=$(seconds_from "$start")
    rate dump $loaded_orders
    stop_loading
}
