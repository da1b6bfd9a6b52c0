# shellcheck shell=bash
# What snapshots, history and copies of a running server cost, on the clusters of clusters.sh.

copies_together=(snapshots history first-write)

# snapshot NAME: of $cluster
snapshot() {
    case $system in
    pagefs) pagefs snapshot create -V "$T/volume" "$1" >/dev/null ;;
    btrfs) btrfs -q subvolume snapshot "$cluster" "${root[btrfs]}/$1" ;;
    esac
}

# TPC-B while a snapshot is made each second, on pagefs too. They stay: deleting is work for later.
case_snapshots() {
    local maker i
    [[ $system = @(pagefs|btrfs) ]] || return 0
    start_warm tpcb
    for ((i = 0; i < seconds; i++)); do
        sleep 0.5 && { snapshot "second-$pass-$i" || exit; } &
        sleep 1
        wait "$!" || exit
    done &
    maker=$!
    run_pgbench -c 8 -j 2
    wait "$maker" || die 'no snapshot'
    result snapshots "$tps"
    stop_server
}

# The cluster tpcb where nothing else is. On pagefs that is a volume of which all is mounted.
whole=$T/whole
start_apart() {
    cluster=${root[$system]}/apart
    if test "$system" = pagefs; then
        test -e "$whole" ||
            { mkvol "$whole.volume" && mount_vol "$whole.volume" "$whole" -o "$mount_options"; } ||
            die 'no mount'
        cluster=$whole/branches/main/cluster
    fi
    test -e "$cluster" || copy_cluster tpcb "$cluster"
    pg_start "$cluster" $port "$@" || die "Postgres does not start on $cluster"
}

# ---- the size of history -------------------------------------------------------------------------

# The journal is left out: it has a fixed size, and gc has flushed what is in it.
layer_bytes() {
    pagefs gc -V "$whole.volume" >/dev/null || die 'gc has failed'
    pagefs status --json "$whole.volume" | jq '[.. | .layer_bytes? | numbers] | max'
}

# Every state of TPC-B from one checkpoint to the next: what a volume grows by, and what the WAL of
# ext4 takes when each file is compressed as backup tools do it.
case_history() {
    local each=$((${BENCH_HISTORY_TRANSACTIONS:-scale * 1000} / 8)) bytes archive=$T/history.wal
    case $system in
    pagefs)
        start_apart
        bytes=$(layer_bytes)
        pgbench -n -c 8 -j 2 -t $each
        stop_server
        bytes=$(($(layer_bytes) - bytes))
        ;;
    ext4)
        install -d -o postgres "$archive"
        # zstd makes more of pages that aren't compressed yet.
        start_apart fsync=off wal_compression=off archive_mode=on \
            "'archive_command=cp %p $archive/%f'"
        query 'SELECT FROM pg_switch_wal()' >/dev/null
        wait_for 20 compgen -G "$cluster/pg_wal/archive_status/*.done" && rm "$archive"/*
        pgbench -n -c 8 -j 2 -t $each
        stop_server # which ends the last file, and archives it
        zstd -q -3 --rm "$archive"/* || die 'zstd has failed'
        bytes=$(cat "$archive"/* | wc -c)
        rm -rf "$archive" "$cluster"
        ;;
    *) return ;;
    esac
    result history $((bytes / (each * 8)))
}

# ---- the first write on a copy -------------------------------------------------------------------

copy_port=$((port + 5))

write_on_copy() { sql $copy_port 'INSERT INTO pgbench_history (tid) VALUES (0)'; }

# first_write ROW: four clients have worked for three times $seconds since a checkpoint, and go on.
# The time is from the wish for a copy with all their commits until its server commits a row.
first_write() {
    local clients start name=$1-$pass before seconds=$((3 * seconds))
    warm $port
    settle
    spawn "$PGBIN/pgbench" -p $port -n -c 4 -j 2 -T 600
    clients=$!
    before=$(query 'SELECT txid_current()')
    sleep "$seconds"
    result "$1-parent" $((($(query 'SELECT txid_current()') - before) / seconds))
    start=$(now_ns)
    if test "$system" = pagefs; then
        quietly pagefs -V "$whole" branch create "$name" &&
            quietly pagefs -V "$whole" pg start "$name" -p $copy_port
    else
        snapshot "$name" && rm "${root[btrfs]}/$name/postmaster.pid" &&
            pg_start "${root[btrfs]}/$name" $copy_port
    fi || die 'no server on the copy'
    write_on_copy || die 'the copy takes no write'
    result "$1" "$(seconds_from "$start")"
    kill -ALRM "$clients"
    wait "$clients" || die "$(<"$T/spawn.$clients.log")"
    if test "$system" = pagefs; then
        quietly pagefs -V "$whole" pg stop "$name" -m immediate
    else
        pg_stop "${root[btrfs]}/$name" immediate
    fi || die 'the copy does not stop'
}

case_first-write() {
    case $system in
    pagefs) start_apart ;;
    btrfs) start_server tpcb ;;
    *) return ;;
    esac
    first_write first-write
    if [[ $system == pagefs && $(pagefs pg --help) == *'pg keep-warm'* ]]; then
        quietly pagefs -V "$whole" pg keep-warm main || die 'it is not kept warm'
        first_write first-write-warm
        quietly pagefs -V "$whole" pg keep-warm main --off || die 'it stays warm'
    fi
    stop_server
}
