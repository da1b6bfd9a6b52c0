# shellcheck shell=bash
# A follower beside a standby on ext4, and copies of it, with production on ext4.

has_replayed() { # LSN OPTION of psql…
    test "$("$PGBIN/psql" -XAt "${@:2}" -c "SELECT pg_last_wal_replay_lsn() >= '$1'")" = t
}
seconds_since() { awk "BEGIN { print $EPOCHREALTIME - $1 }"; }

# time_copy ROW DIR
time_copy() {
    local began=$EPOCHREALTIME
    quietly pagefs psql --pg-bindir "$PGBIN" -V "$2" main -c 'SELECT 1' || die 'no copy'
    result "$1" "$(seconds_since "$began")"
}

case_follow() {
    local dir=$T/follower source=$T/source standby=$T/standby from to mib began agent
    system=ext4 copy_cluster tpcb "$source"
    pg_start "$source" $port max_slot_wal_keep_size=20GB wal_keep_size=20GB max_wal_size=20GB \
        checkpoint_timeout=1h && install -d -o postgres -m 700 "$standby" &&
        as_postgres "$PGBIN/pg_basebackup" -p $port -D "$standby" -c fast -R &&
        quietly pagefs follow --pg-bindir "$PGBIN" "host=$PGHOST port=$port user=postgres" "$dir" ||
        die 'no follower'
    time_copy follow-copy "$dir"
    pagefs follow --pause "$dir"
    from=$(query 'SELECT pg_current_wal_lsn()')
    pgbench -n -c 8 -j 2 -T "${BENCH_FOLLOW_SECONDS:-60}"
    to=$(query 'SELECT pg_current_wal_lsn()')
    mib=$(query "SELECT ('$to'::pg_lsn - '$from') / 2 ^ 20")

    began=$EPOCHREALTIME
    pg_start "$standby" $((port + 1)) shared_buffers=256MB &&
        wait_for 600 has_replayed "$to" -p $((port + 1)) || die 'the standby does not catch up'
    system=ext4 result follow-replay "$(awk "BEGIN { print $mib / $(seconds_since "$began") }")"
    pg_stop "$standby" immediate

    began=$EPOCHREALTIME
    spawn pagefs follow --foreground "$dir"
    agent=$!
    wait_for 600 has_replayed "$to" -h "$dir.follow/server" -p 5432 || die 'it does not catch up'
    result follow-replay "$(awk "BEGIN { print $mib / $(seconds_since "$began") }")"
    result follow-wal "$mib"
    time_copy follow-copy-late "$dir"

    quietly pagefs unfollow "$dir" && wait "$agent" && quietly pagefs umount "$dir"
    pg_stop "$source" immediate
    rm -rf "$source" "$standby" "$dir.pagefs"
}
