# shellcheck shell=bash
# Production's machine is lost after a bulk load, with the database and the store of cold_bucket.sh.
# The time is that from the new mount until Postgres has recovered. The systems are:
#
#     store    a mount of the bucket
#     served   a served mount
#     ext4     the same crash and recovery on a plain disk, with all pages in memory

# 450 MB of WAL since the checkpoint: a new table with its index, and updates all over the old one.
load_in_bulk() {
    query 'CREATE TABLE loaded (LIKE accounts INCLUDING ALL)'
    query CHECKPOINT
    query 'INSERT INTO loaded SELECT i, 0, 0, md5(i::text) FROM generate_series(1, 1500000) i'
    query "UPDATE accounts SET balance = balance + 1
        WHERE id IN (SELECT abs(hashint4(i) % $cold_rows) FROM generate_series(1, 10000) i)"
}

crash_server() { pg_kill9 "$(head -n1 "$cluster/postmaster.pid")"; }

# recovered ROW START COMMAND…
recovered() {
    quietly "${@:3}" || die "failed: ${*:3}"
    result "$1" "$(seconds_from "$2")"
}
check_loaded() {
    test "$(sql "$1" 'SELECT count(*) FROM loaded')" = 1500000 || die 'rows are missing'
}
start_production() {
    pagefs pg start main -V "${cluster%/*}" -D db --original -p $port --pg-bindir "$PGBIN"
}

lose_on_ext4() {
    local system=ext4
    cluster=$T/plain
    system=ext4-defaults copy_cluster accounts "$cluster"
    pg_start "$cluster" $port && load_in_bulk && crash_server
    recovered lost-pg_ctl "$(now_ns)" pg_start "$cluster" $port
    check_loaded $port
    pg_stop "$cluster" immediate && rm -rf "$cluster"
}

# lose_machine: the mount's disk goes with it; a pageserver stays.
lose_machine() {
    crash_server
    if test "$system" = served; then
        kill9_daemon "$(volume_of served)"
        umount -l "$T/served" && rm -rf "$T"/served.{local,cache}*
    else
        kill9_daemon "$T/machine"
        umount -l "$T/remote" && empty_machine
    fi
}
mount_elsewhere() {
    if test "$system" = served; then
        served_options+=,takeover pageserver_mount "127.0.0.1:$(far $((pageserver_ports + 6)))"
    else
        on_machine machine ,takeover
    fi
}

# lose SYSTEM ROW COMMAND…
lose() {
    local system=$1 start
    restore && empty_machine && cold_start && load_in_bulk
    lose_machine
    start=$(now_ns)
    mount_elsewhere
    recovered "$2" "$start" "${@:3}"
    adopt "$(head -n1 "$cluster/postmaster.pid")"
    check_loaded $port
    pg_stop "$cluster" immediate && cold_umount
}
by_pg_ctl() { pg_start "$cluster" $port; }

# The new replica has a mount of its own, as on another machine.
new_replica() {
    local system=served start own=local=$T/replica.local,cache_dir=$T/replica.cache
    restore && empty_machine && cold_start && load_in_bulk
    start=$(now_ns)
    mkdir "$T/replica"
    quietly mount.pagefs "pagefs://127.0.0.1:$(far $((pageserver_ports + 6)))" "$T/replica" \
        -o "$own" </dev/null || die 'no second mount'
    adopt "$(daemon_pid "$T"/replica.local.ro-*)"
    recovered lost-replica "$start" pagefs pg replica main -V "$T/replica" -p $((port + 1)) \
        --pg-bindir "$PGBIN" -P "host=$PGHOST port=$port"
    check_loaded $((port + 1))
    quietly pagefs pg stop main-replica -V "$T/replica" && umount_vol "$T/replica" ||
        die 'the replica stays'
    pg_stop "$cluster" immediate && cold_umount
}

case_bucket-recovery() {
    local -x AWS_ENDPOINT_URL_S3=http://127.0.0.1:$((bucket_port + 1))
    local -x AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=secret
    local cold_rows=10000000 each
    start_slow_store 30 100
    back_up accounts
    lose_on_ext4
    for each in store served; do
        lose "$each" lost-pg_ctl by_pg_ctl
        lose "$each" lost-start start_production
    done
    new_replica
    end_process TERM "${store_pids[@]}"
}
