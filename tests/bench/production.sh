# shellcheck shell=bash
# Loads as production has them, under the conditions of sustained.sh: a workload that others have
# designed, and one that leaves half of the machine idle.

# ---- sysbench ------------------------------------------------------------------------------------

# oltp COMMAND [OPTION…]: its four tables are about as large as pgbench's.
oltp() {
    sysbench oltp_read_write --db-driver=pgsql --pgsql-host="$PGHOST" --pgsql-port=$port \
        --pgsql-user="$PGUSER" --pgsql-db="$PGDATABASE" --tables=4 \
        --table-size=$((sustained_scale * 15000)) "${@:2}" "$1" >"$T/sysbench.log" 2>&1 ||
        die "$(tail -n3 "$T/sysbench.log")"
}

fill_sysbench() {
    oltp prepare --threads=2
    query 'VACUUM ANALYZE'
}

# start_production DATA, stop_production
start_production() {
    local data=$1 place=$T/production
    mkdir -p "$place" && place_large "$place"
    start_large
}
stop_production() {
    lift_limit
    pg_stop "$cluster" immediate
    umount_large
    rm -rf "$large"
}

case_sysbench() {
    local bytes transactions
    [[ $system = @(pagefs|ext4) ]] || return 0
    start_production sysbench
    bytes=$(written_bytes "$T")
    oltp run --threads=8 --time="$sustained_seconds" --percentile=99
    transactions=$(awk '$1 == "transactions:" { print $2 }' "$T/sysbench.log")
    result sysbench "$(awk '$1 == "transactions:" { print substr($3, 2) }' "$T/sysbench.log")"
    result sysbench-p99 "$(awk '$1 == "99th" { print $3 }' "$T/sysbench.log")"
    result sysbench-bytes $((($(written_bytes "$T") - bytes) / transactions))
    stop_production
}

# ---- half of the capacity ------------------------------------------------------------------------

# Of the whole machine, in µs, without the time that it was idle or the hypervisor took.
busy_us() {
    awk -v hz="$(getconf CLK_TCK)" '$1 == "cpu" {
        printf "%.0f\n", ($2 + $3 + $4 + $7 + $8) * 1e6 / hz }' /proc/stat
}

# Both systems first run at full speed, which also warms them up. Then transactions arrive at random
# times, at half of ext4's rate. Each counts from when it was due.
case_half-load() {
    local before rate
    [[ $system = @(pagefs|ext4) ]] || return 0
    start_production large
    seconds=$((sustained_seconds / 2)) scale=$sustained_scale run_pgbench -c 8 -j 2
    result half-load-capacity "$tps"
    rate=$(measured half-load-capacity ext4)
    test -n "$rate" || die 'half-load must run on ext4 first'
    before=$(busy_us)
    seconds=$sustained_seconds scale=$sustained_scale run_pgbench -c 8 -j 2 \
        -R "$(calc "$rate / 2")" -l --log-prefix="$T/latencies"
    result half-load "$tps"
    result half-load-cpu $((($(busy_us) - before) / transactions))
    report_latencies half-load "$T"/latencies.*
    stop_production
}
