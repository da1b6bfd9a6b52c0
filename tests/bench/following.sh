# shellcheck shell=bash
# A follower beside a standby on ext4, and copies of it, with production on ext4.

has_replayed() { # LSN OPTION of psql…
    test "$("$PGBIN/psql" -XAt "${@:2}" -c "SELECT pg_last_wal_replay_lsn() >= '$1'")" = t
}
follow_seconds=${BENCH_FOLLOW_SECONDS:-30}

# follow_checkpoint DIR: production makes one, and the follower its restartpoint.
follow_checkpoint() {
    local follower=(-h "$1.follow/server" -p 5432)
    query CHECKPOINT
    wait_for 600 has_replayed "$(query 'SELECT pg_current_wal_lsn()')" "${follower[@]}" &&
        "$PGBIN/psql" -Xq "${follower[@]}" -c CHECKPOINT || die 'no restartpoint'
}

# The standby and the follower stop at a checkpoint. Then each in turn starts with fewer buffers
# than data, and replays what it has missed. Leaves $agent.
catch_up() {
    local from to began mib
    follow_checkpoint "$dir"
    pagefs follow --pause "$dir"
    from=$(query 'SELECT pg_current_wal_lsn()')
    wait_for 600 has_replayed "$from" -p $((port + 1)) && sql $((port + 1)) CHECKPOINT &&
        pg_stop "$standby" || die 'the standby does not stop'
    pgbench -n -c 8 -j 2 -T "$follow_seconds"
    to=$(query 'SELECT pg_current_wal_lsn()')
    mib=$(query "SELECT ('$to'::pg_lsn - '$from') / 2 ^ 20")

    began=$(now_ns)
    pg_start "$standby" $((port + 1)) shared_buffers=256MB &&
        wait_for 600 has_replayed "$to" -p $((port + 1)) || die 'the standby does not catch up'
    system=ext4 result follow-replay "$(calc "$mib / $(seconds_from "$began")")"

    began=$(now_ns)
    spawn pagefs follow --foreground --set shared_buffers=256MB "$dir"
    agent=$!
    wait_for 600 has_replayed "$to" -h "$dir.follow/server" -p 5432 || die 'it does not catch up'
    result follow-replay "$(calc "$mib / $(seconds_from "$began")")"
}

start_follower() {
    system=ext4 copy_cluster tpcb "$source"
    pg_start "$source" $port max_slot_wal_keep_size=20GB wal_keep_size=20GB max_wal_size=20GB \
        checkpoint_timeout=1h &&
        quietly pagefs follow --pg-bindir "$PGBIN" "host=$PGHOST port=$port user=postgres" "$dir" ||
        die 'no follower'
}

# Production works at full speed after a checkpoint, and then goes on at a steady rate.
copy_follower() {
    local clients
    local -x PAGEFS_VOLUME=$dir
    follow_checkpoint "$dir"
    pgbench -n -c 8 -j 2 -T "$follow_seconds"
    wait_for 600 has_replayed "$(query 'SELECT pg_current_wal_lsn()')" \
        -h "$dir.follow/server" -p 5432 || die 'it does not catch up'
    spawn "$PGBIN/pgbench" -p $port -n -c 4 -R 300 -T 86400
    clients=$!
    result copy-follower-wal "$(wal_mib)"
    with_gateway use_copy follower
    kill -ALRM "$clients"
    wait "$clients" || die "$(<"$T/spawn.$clients.log")"
}

case_follow() {
    local dir=$T/follower source=$T/source standby=$T/standby agent round
    start_follower
    install -d -o postgres -m 700 "$standby" &&
        as_postgres "$PGBIN/pg_basebackup" -p $port -D "$standby" -c fast -R &&
        pg_start "$standby" $((port + 1)) || die 'no standby'
    for ((round = 0; round < rounds; round++)); do catch_up; done
    pg_stop "$standby" immediate
    copy_follower

    quietly pagefs unfollow "$dir" && wait "$agent" && quietly pagefs umount "$dir"
    pg_stop "$source" immediate
    rm -rf "$source" "$standby" "$dir.pagefs"
}

# --- what a row costs a logical follower, and Postgres' own subscription -------------------------

# cpu_us PID…: the CPU time of these processes, of their children, and of those that have ended
cpu_us() {
    local pid children
    children=$(pgrep -P "$(IFS=, && echo "$*")")
    for pid in "$@" $children; do cat "/proc/$pid/stat"; done 2>/dev/null |
        awk -v tick="$(getconf CLK_TCK)" '{ sub(/.*\) /, ""); sum += $12 + $13 + $14 + $15 }
                                          END { printf "%d\n", sum * 1e6 / tick }'
}
has_applied() { # SLOT POSITION
    test "$(query "SELECT confirmed_flush_lsn >= '$2' FROM pg_replication_slots
                   WHERE slot_name ~ '^$1'")" = t
}

# apply_cost ROW ROWS SQL: both wait while production runs that, and then catch up in turn.
apply_cost() {
    local end before pids
    kill -STOP "$agent" && sql $((port + 1)) 'ALTER SUBSCRIPTION own DISABLE' || die 'no pause'
    query "$3"
    end=$(query 'SELECT pg_current_wal_insert_lsn()') && quietly query 'SELECT txid_current()'

    pids=("$agent" "$(head -n1 "$dir/data/postmaster.pid")")
    before=$(cpu_us "${pids[@]}")
    kill -CONT "$agent" && wait_for 600 has_applied pagefs "$end" || die 'it does not catch up'
    result "$1" "$(calc "($(cpu_us "${pids[@]}") - $before) / $2")"

    pids=("$(head -n1 "$subscriber/postmaster.pid")")
    before=$(cpu_us "${pids[@]}")
    sql $((port + 1)) 'ALTER SUBSCRIPTION own ENABLE' && wait_for 600 has_applied own "$end" ||
        die 'the subscription does not catch up'
    system=ext4 result "$1" "$(calc "($(cpu_us "${pids[@]}") - $before) / $2")"
}

each_by_itself() { echo "DO \$\$ BEGIN FOR i IN 1..$1 LOOP $2; COMMIT; END LOOP; END \$\$"; }

case_follow-logical() {
    local dir=$T/follower source=$T/source subscriber=$T/subscriber agent round
    local bulk=$((scale * 12500)) small=$((scale * 2500))
    local table='CREATE TABLE orders (id bigserial PRIMARY KEY, total int, note text,
                                      at timestamptz)'
    local insert='INSERT INTO orders (total, note, at) SELECT i, md5(i::text), now()'
    pg_init "$source" -N && pg_init "$subscriber" -N &&
        pg_start "$source" $port wal_level=logical max_slot_wal_keep_size=20GB fsync=off &&
        pg_start "$subscriber" $((port + 1)) shared_buffers=256MB wal_retrieve_retry_interval=100 ||
        die 'no servers'
    query "$table; CREATE PUBLICATION own FOR ALL TABLES"
    sql $((port + 1)) "$table" && quietly sql $((port + 1)) \
        "CREATE SUBSCRIPTION own CONNECTION 'host=$PGHOST port=$port' PUBLICATION own" &&
        quietly pagefs follow --logical --pg-bindir "$PGBIN" --set shared_buffers=256MB \
            "host=$PGHOST port=$port user=postgres dbname=postgres" "$dir" || die 'no follower'
    agent=$(jq .pid "$dir.pagefs/follower")
    adopt "$agent"

    for ((round = 0; round < rounds; round++)); do
        apply_cost follow-logical-bulk $bulk "$insert FROM generate_series(1, $bulk) i"
        apply_cost follow-logical-small $small "$(each_by_itself $small "$insert")"
        apply_cost follow-logical-updates $small "UPDATE orders SET total = 0 WHERE id <= $small"
    done

    quietly pagefs unfollow "$dir" && quietly pagefs umount "$dir"
    pg_stop "$subscriber" immediate && pg_stop "$source" immediate
    rm -rf "$source" "$subscriber" "$dir.pagefs"
}
