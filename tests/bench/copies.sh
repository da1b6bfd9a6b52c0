# shellcheck shell=bash
# What the history and the copies of a running server cost, on the clusters of clusters.sh.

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

remove_whole() {
    pg_stop "$cluster" immediate && umount_system whole && rm -r "$whole" "$whole.volume" ||
        die 'the volume stays'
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
    local each=$((scale * 1000 / 8)) bytes archive=$T/history.wal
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

# ---- the time to a usable copy -------------------------------------------------------------------

wal_mib() {
    query 'SELECT (pg_current_wal_lsn() - redo_lsn) / 2 ^ 20 FROM pg_control_checkpoint()'
}

# wait_for and jq would take too much CPU time from what is measured.
await_full_speed() {
    local status
    while status=$(pagefs status -j) || die 'no status'; [[ $status = *'"lazy_redo"'* ]]; do
        sleep 0.25
    done
}

# time_of ROW COMMAND…
time_of() {
    local start
    start=$(now_ns)
    quietly "${@:2}" || die "$1 has failed"
    result "$1" "$(seconds_from "$start")"
}

# use_copy SOURCE [OPTION of db create…]: a client asks the gateway for a copy and commits a row. It
# then runs 1,000 TPC-B transactions and a scan of all accounts, and 1,000 more transactions at full
# speed, which is when no page is left to recover. Leaves in $parent_tps what the server at $port
# has done until then.
use_copy() {
    local row=copy-$1 url took start xid watcher
    xid=$(query 'SELECT txid_current()') start=$(now_ns)
    db_first used 'INSERT INTO pgbench_history (tid) VALUES (0)' "${@:2}"
    result "$row-commit" "$took"
    {
        await_full_speed
        result "$row-full" "$(seconds_from "$start")"
    } &
    watcher=$!
    time_of "$row-first" "$PGBIN/pgbench" -n -t 1000 "$url"
    time_of "$row-scan" db_query "$url" 'SELECT sum(abalance) FROM pgbench_accounts'
    wait "$watcher" || die 'the recovery is not watched'
    parent_tps=$(query "SELECT (txid_current() - $xid) / $(seconds_from "$start")")
    time_of "$row-later" "$PGBIN/pgbench" -n -t 1000 "$url"
    quietly pagefs db delete used || die 'it is not deleted'
}

# The same work in a database of the gateway, which then comes to rest and makes a checkpoint.
use_copy_of_managed() {
    local parent redo
    parent=$(pagefs db create parent) || die 'no parent'
    await_full_speed
    PGOPTIONS='-c synchronous_commit=off' quietly "$PGBIN/pgbench" -n -M prepared -c 4 \
        -t $((scale * 2500)) "$parent" || die 'pgbench has failed'
    redo=$(db_query "$parent" 'SELECT pg_current_wal_lsn()')
    wait_for 120 has_checkpoint_since "$whole/branches/parent/cluster" "$redo" ||
        die 'no checkpoint'
    use_copy rested --from parent
    quietly pagefs db delete parent || die 'the parent is not deleted'
}

# has_checkpoint_since CLUSTER LSN
has_checkpoint_since() {
    local redo
    redo=$("$PGBIN/pg_controldata" "$1" | sed -n "s/^Latest checkpoint's REDO location: *//p")
    test "$(query "SELECT '$redo'::pg_lsn >= '$2'")" = t
}

# One process makes them all, since its start isn't what is measured.
time_branches() {
    python3 - "$whole/branches" <<'END'
import os, sys, time
for i in range(100):
    start = time.monotonic_ns()
    os.mkdir(f"{sys.argv[1]}/b{i}")
    print((time.monotonic_ns() - start) / 1e6)
    time.sleep(0.02)
END
}

# The primary rests after many transactions without a checkpoint.
case_copies() {
    local -x PAGEFS_VOLUME=$whole
    local clients psql=(pagefs psql --pg-bindir "$PGBIN" main -Xc 'TABLE pgbench_branches')
    start_apart checkpoint_timeout=1d max_wal_size=100GB
    query CHECKPOINT
    PGOPTIONS='-c synchronous_commit=off' pgbench -n -M prepared -c 4 -t $((scale * 2500))
    result copy-wal "$(wal_mib)"
    with_gateway use_copy rested
    time_of copy-psql "${psql[@]}"
    system=plain PAGEFS_LAZY_REDO=off with_gateway use_copy rested
    system=plain PAGEFS_LAZY_REDO=off time_of copy-psql "${psql[@]}"
    system=managed with_gateway use_copy_of_managed

    spawn "$PGBIN/pgbench" -p $port -n -c 4 -T 600
    clients=$!
    result branch "$(time_branches | quantile 0.5)"
    kill -ALRM "$clients"
    wait "$clients" || die "$(<"$T/spawn.$clients.log")"
    remove_whole
}

# The same primary, after 1 GiB of WAL without a checkpoint.
case_copies-large() {
    local -x PAGEFS_VOLUME=$whole
    start_apart checkpoint_timeout=1d max_wal_size=100GB
    query CHECKPOINT
    while test "$(calc "($(wal_mib) < 1024)")" = 1; do
        PGOPTIONS='-c synchronous_commit=off' pgbench -n -M prepared -c 4 -t 10000
    done
    result copy-large-wal "$(wal_mib)"
    with_gateway use_copy large
    system=plain PAGEFS_LAZY_REDO=off with_gateway use_copy large
    remove_whole
}
