# shellcheck shell=bash
# What limits large writes: the serial sections, and loads that are much larger than the memtables.

load_gib=${BENCH_LOAD_GIB:-20}

# ---- the serial sections -------------------------------------------------------------------------

# Each section is reported with the ceiling that it would set if it were always busy, as the system
# "ceiling": writes a second for a lock, and MiB/s for a flush or a merge.
case_serial() {
    local name us
    mkdir "$T/serial"
    "$PAGEFS_TEST_TOOLS/serialtimes" "$T/serial" >"$T/serial.log" || die 'serialtimes has failed'
    rm -rf "$T/serial"
    while read -r name us; do
        result "serial-$name" "$us"
        case $name in
        commit-* | inode) system=ceiling result "serial-$name" "$(calc "1e6 / $us")" ;;
        *) system=ceiling result "serial-$name" "$(calc "1e6 / 128 / $us")" ;;
        esac
    done <"$T/serial.log"
}

# ---- long loads ----------------------------------------------------------------------------------

load_place=$T/load

store_counter() { pagefs status --json "$load_place.volume" | jq ".branches[0].store.$1"; }

# A volume of its own, whose space comes back afterwards.
begin_load() {
    mkdir "$load_place"
    test "$system" = pagefs || return 0
    mkvol "$load_place.volume" || die 'no volume'
    mount_vol "$load_place.volume" "$load_place" -o "branch=main,$mount_options" || die 'no mount'
}

end_load() {
    test "$system" != pagefs || { umount_vol "$load_place" && unset "daemon_of[$load_place]"; } ||
        die 'the volume is not unmounted'
    rm -rf "$load_place" "$load_place.volume"
}

# The share of a load's time that writers have waited, for each reason.
remark_waits() {
    local reason waits=
    for reason in commit sync flush merge; do
        waits+=" $reason $(calc "int($(store_counter "${reason}_wait_ns") / 1e7 / $2)") %"
    done
    remark "$1: writers waited for$waits of the time."
}

# in_tenths ROW STEP: STEP writes a part, and sets $loaded to the number of bytes so far. STEP is
# repeated until there are $load_gib. Each tenth ends when all of it is on the disk.
in_tenths() {
    local loaded=0 before tenth start began written runs=() rates=()
    written=$(written_bytes "$T")
    began=$(now_ns)
    for tenth in {1..10}; do
        start=$(now_ns) before=$loaded
        while ((loaded < (load_gib << 30) * tenth / 10)); do "$2"; done
        "sync_$1"
        rates+=("$(calc "($loaded - $before) / 1048576 / $(seconds_from "$start")")")
        result "$1-$tenth" "${rates[-1]}"
        test "$system" != pagefs || runs+=("$(store_counter runs)")
    done
    result "$1" "$(calc "$loaded / 1048576 / $(seconds_from "$began")")"
    result "$1-slowest" "$(calc "$(printf '%s\n' "${rates[@]}" | quantile 0) / ${rates[0]}")"
    test "$system" != pagefs || {
        remark_waits "$1" "$(seconds_from "$began")"
        wait_for 600 at_rest
        result "$1-runs" "$(printf '%s\n' "${runs[@]}" | quantile 1)"
        result "$1-kept" "$(calc "100 / (1 + $(store_counter merged_bytes_in) / \
            ($(store_counter merged_bytes_kept) + 1))")"
    }
    sync -f "$T"
    result "$1-bytes" "$(calc "($(written_bytes "$T") - $written) / $loaded")"
}

# The text of the orders, in writes of 128 KiB, to files of 1 GiB.
append_rows() {
    dd if="$T/rows" of="$load_place/$((loaded >> 30))" bs=128K oflag=append conv=notrunc \
        status=none || die 'an append has failed'
    loaded=$((loaded + (32 << 20)))
}
sync_append() { sync "$load_place"/*; }

case_append() {
    [[ $system = @(pagefs|ext4) ]] || return 0
    make_cluster orders
    while cat "$progress/cluster.files/orders"; do :; done | head -c 32M >"$T/rows"
    begin_load
    in_tenths append append_rows
    end_load
}

copy_rows() {
    query "$copy_orders"
    loaded=$(query "SELECT pg_relation_size('loaded')")
}
sync_load() { query CHECKPOINT; }

# COPY into one table, while a client reads 20 rows a second from another one, which isn't cached.
case_load() {
    local reader
    [[ $system = @(pagefs|ext4) ]] || return 0
    begin_load
    cluster=$load_place/cluster
    copy_cluster orders "$cluster"
    test "$system" != pagefs || quietly pagefs gc -V "$load_place" || die 'gc has failed'
    uncache "$load_place"*
    pg_start "$cluster" $port max_wal_size=4GB || die 'Postgres does not start'
    query 'CREATE TABLE loaded (LIKE orders)'
    printf '%s\n' "\\set id random(1, $orders)" 'SELECT * FROM orders WHERE id = :id' >"$T/read.sql"
    spawn "$PGBIN/pgbench" -p $port -n -R 20 -T 86400 -f "$T/read.sql" -l --log-prefix="$T/reads"
    reader=$!
    in_tenths load copy_rows
    kill -ALRM "$reader" # its time is up
    wait "$reader" || die "$(<"$T/spawn.$reader.log")"
    report_latencies load-read "$T/reads.$reader"
    pg_stop "$cluster" immediate
    end_load
}

# ---- terabytes, by a model -----------------------------------------------------------------------

# measured ROW SYSTEM: its value in this run
measured() {
    awk -F'\t' -v row="$1" -v on="$2" '$1 == row && $2 == on { value = $3 } END { print value }' \
        "$progress/measurements"
}

# model ROW WRITERS KEPT: at 1 and 10 TiB. The merges have one core's speed.
model() {
    local tib name value
    for tib in 1 10; do
        "$PAGEFS_TEST_TOOLS/loadmodel" $((tib << 10)) "$2" "$(measured append pagefs)" \
            "$(measured serial-merge-1 ceiling)" "$3" >"$T/model.log" || die 'the model has failed'
        while read -r name value; do
            system=$tib-tib result "$1-$name" "$value"
        done <"$T/model.log"
    done
}

case_load-model() {
    test -n "$(measured serial-merge-1 ceiling)" -a -n "$(measured append pagefs)" \
        -a -n "$(measured load-kept pagefs)" ||
        die 'load-model needs the cases serial, append and load'
    model model-appended 8 "$(measured load-kept pagefs)"
    model model-rewritten 8 0
}
