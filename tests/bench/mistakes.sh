# shellcheck shell=bash
# Finding a mistake and taking it back: pg diff and undo of 200 rows in a small and in a large
# table, a restore from a base backup instead, and how fast pg log reads.
#
# Each table has a cluster and a volume of its own. To be quick, it is made on the local filesystem
# and copied to the volume; the original then serves as the base backup. It has a primary key, and
# one row of 450 bytes on each page (fillfactor 10): as many pages as any table of its size, but
# fewer rows, and they compress well.

mistakes_port=54360

mistakes_sql() { sql $mistakes_port "$1" || die "failed: $1"; }

# mistakes_base MIB: a stopped cluster in $base
mistakes_base() {
    pg_init "$base" -N && pg_start "$base" $mistakes_port wal_level=minimal max_wal_senders=0 \
        fsync=off || die "no cluster in $base"
    mistakes_sql "CREATE TABLE orders (id int PRIMARY KEY, note text) WITH (fillfactor = 10);
        COPY orders FROM PROGRAM 'seq -f \"%.0f,$(printf %0420d 0)\" $(($1 * 128))'
        (FORMAT csv, FREEZE)"
    mistakes_sql 'ANALYZE orders'
    pg_stop "$base" && pg_start "$base" $mistakes_port fsync=off && pg_stop "$base" ||
        die "Postgres does not restart on $base"
}

# mistakes_measure ROW COMMAND…: its time, and in $mib its peak memory. That is its own, plus what
# the mount, which reads the WAL for it, has grown by; not that of Postgres.
mistakes_measure() {
    local seconds
    test -n "${writers-}" || wait_for 60 at_rest
    read -r seconds mib < <(python3 -B "$here/peak.py" "${daemon_of[$mount]}" "$T/output" \
        "${@:2}") || die "${*:2}: $(tail -n3 "$T/output")"
    result "$1" "$seconds"
}

# mistakes_rows MIB SUFFIX ROUND: one transaction changes 200 rows all over the table; sets $xid.
mistakes_rows() {
    local step=$(($1 * 128 / 200)) rows state before mib
    rows="ANY (ARRAY(SELECT $3 + $step * n FROM generate_series(0, 199) n"
    state="SELECT count(*), sum(hashtext(note)) FROM orders WHERE id = $rows))"
    before=$(mistakes_sql "$state")
    xid=$(mistakes_sql "UPDATE orders SET note = 'wrong' WHERE id = $rows WHERE n % 2 = 0));
        DELETE FROM orders WHERE id = $rows WHERE n % 2 = 1)); SELECT txid_current()")
    mistakes_measure "pg-diff$2" pagefs pg diff -V "$mount" "main@before-xid:$xid" main \
        --table orders
    test "$(grep -c wrong "$T/output")" = 100 || die "pg diff has missed rows"
    mistakes_measure "pg-undo$2" pagefs undo -V "$mount" "$xid" --apply
    test "$(mistakes_sql "$state")" = "$before" || die "undo has not brought the rows back"
}

# mistakes_wal COMMITS: small transactions that insert, update and delete, and one large one. Both
# programs then read that WAL, from memory as far as it stays there.
mistakes_wal() {
    local from to size round start
    mistakes_sql 'CREATE TABLE events (id int PRIMARY KEY, n int, note text)'
    from=$(mistakes_sql 'SELECT pg_current_wal_lsn()')
    PGOPTIONS='-c synchronous_commit=off' mistakes_sql "DO \$\$ BEGIN FOR i IN 1..$1 LOOP
        INSERT INTO events SELECT i * 8 + k, 0, repeat('x', 100) FROM generate_series(0, 7) k;
        UPDATE events SET n = n + 1 WHERE id = i * 4 + 4; DELETE FROM events WHERE id = i * 8 - 1;
        COMMIT; END LOOP; END \$\$"
    mistakes_sql 'DELETE FROM events'
    to=$(mistakes_sql 'SELECT pg_current_wal_lsn()')
    size=$(mistakes_sql "SELECT ('$to'::pg_lsn - '$from') / 1048576")
    mistakes_sql 'SELECT pg_switch_wal()' >/dev/null
    pg_stop "$data" || die "Postgres does not stop on $data" # after the archiver's last file
    for round in 1 2; do
        wait_for 60 at_rest
        start=$(now_ns)
        pagefs pg log -V "$mount" --since "main@pg:$from" --min-rows 1000 >"$T/output" &&
            grep -q events "$T/output" || die "pg log has missed the large transaction"
        result pg-log "$(awk "BEGIN { print $size * 1e9 / ($(now_ns) - $start) }")"
        start=$(now_ns)
        "$PGBIN/pg_waldump" --stats -p "$archive" -s "$from" -e "$to" >"$T/output" ||
            die "pg_waldump has failed"
        system=ext4 result pg-log "$(awk "BEGIN { print $size * 1e9 / ($(now_ns) - $start) }")"
    done
}

# The base backup is copied into place, and recovered up to just before $xid. Postgres would sync
# the files of a backup from a running server first, so that is done here, too.
mistakes_restore() {
    local start restored=$work/restored
    mistakes_sql 'SELECT pg_switch_wal()' >/dev/null
    pg_stop "$data" || die "Postgres does not stop on $data"
    wait_for 60 at_rest
    sync -f "$work"
    start=$(now_ns)
    cp -a --reflink=never "$base" "$restored" && as_postgres touch "$restored/recovery.signal" &&
        sync -f "$restored" || die "no copy of the base backup"
    printf '%s\n' "restore_command = 'cp $archive/%f %p'" "recovery_target_xid = $xid" \
        'recovery_target_inclusive = off' 'recovery_target_action = promote' 'hot_standby = off' \
        >>"$restored/postgresql.conf"
    pg_start "$restored" $mistakes_port &&
        wait_for 600 sql $mistakes_port 'SELECT FROM orders WHERE id = 2' ||
        die "the base backup does not recover"
    system=ext4 result pg-undo-large "$(awk "BEGIN { print ($(now_ns) - $start) / 1e9 }")"
    pg_stop "$restored" immediate
}

# mistakes_table MIB SUFFIX
mistakes_table() {
    local work=$T/mistakes xid round
    local base=$work/base archive=$work/archive mount=$work/mount data=$work/mount/data
    mkdir -p "$archive" && chown postgres "$archive"
    mistakes_base "$1"
    note "    [$SECONDS s] the table of $1 MiB is made"
    mkvol "$work/volume" && mount_vol "$work/volume" "$mount" -o "branch=main,$mount_options" &&
        cp -a --sparse=never "$base" "$data" || die "no copy on the volume"
    sync -f "$work"
    pg_start "$data" $mistakes_port archive_mode=on "'archive_command=cp %p $archive/%f'" ||
        die "Postgres does not start on $data"
    note "    [$SECONDS s] ... and on the volume"
    result "pg-table$2" "$(mistakes_sql "SELECT pg_relation_size('orders') / 1048576")"
    for round in 1 2; do
        mistakes_rows "$1" "$2" $round
    done
    if test -z "$2"; then mistakes_wal $(($1 * 1000)); else mistakes_restore; fi
    umount_vol "$mount" && rm -rf "$work"
}

case_mistakes() {
    local both=${BENCH_MISTAKES_MIB:-100,1024}
    mistakes_table "${both%,*}" ''
    mistakes_table "${both#*,}" -large
}

# ---- large mistakes, in a table with full pages that two clients keep writing --------------------

# undo_writers ROWS: they log each transaction's time, until undo_rest ends them.
undo_writers() {
    rm -f "$work"/writer.*
    printf '%s\n' "\\set id random(1, $1)" 'UPDATE users SET visits = visits + 1 WHERE id = :id;' \
        '\sleep 5 ms' >"$work/script"
    spawn "$PGBIN/pgbench" -p $mistakes_port -n -c 2 -T 3600 -f "$work/script" -l \
        --log-prefix "$work/writer" postgres
    writers=$!
}
undo_rest() { kill -ALRM "$writers" && wait "$writers" || die 'the writers have failed'; }

# undo_measure ROW ARGUMENT…
undo_measure() {
    local mib
    mistakes_measure "$1" pagefs undo -V "$mount" --apply "${@:2}"
    peak=$(awk "BEGIN { print ($mib > $peak ? $mib : $peak) }")
    test "$(mistakes_sql "$state")" = "$before" || die "$1 has not brought the rows back"
}

case_undo() {
    local work=$T/undo writers peak=0 rows small before start xid
    local mount=$work/mount state='SELECT count(*), sum(hashtext(id || plan)) FROM users'
    local update="UPDATE users SET plan = 'free'; SELECT txid_current()"
    IFS=, read -r rows small <<<"${BENCH_UNDO:-300000,1000}"
    mkdir -p "$work" && mkvol "$work/volume" &&
        mount_vol "$work/volume" "$mount" -o "branch=main,$mount_options" &&
        pg_init "$mount/data" -N && pg_start "$mount/data" $mistakes_port || die 'no server'
    mistakes_sql "CREATE TABLE users (id int PRIMARY KEY, email text, plan text, visits int);
        INSERT INTO users SELECT i, md5(i::text), 'plan ' || i % 5, 0
        FROM generate_series(1, $rows) i; ANALYZE users; CHECKPOINT"
    before=$(mistakes_sql "$state")
    result undo-rows "$rows"
    result undo-transactions "$small"

    undo_writers "$rows"
    start=$(now_ns) && xid=$(mistakes_sql "$update")
    result undo-update "$(awk "BEGIN { print ($(now_ns) - $start) / 1e9 }")"
    undo_measure undo-whole "$xid"
    mistakes_sql CHECKPOINT && xid=$(mistakes_sql "$update")
    undo_rest && undo_writers "$rows"
    undo_measure undo-batches "$xid" --batch 10000
    undo_rest
    result undo-wait "$(awk '$3 > max { max = $3 } END { print max / 1000 }' "$work"/writer.*)"

    undo_writers "$rows" && mistakes_sql CHECKPOINT
    xid=$(mistakes_sql 'DELETE FROM users WHERE id = 1; SELECT txid_current()')
    undo_measure undo-one "$xid"
    mistakes_sql "DO \$\$ BEGIN FOR i IN 1..$small LOOP
        DELETE FROM users WHERE id = i * $((rows / small)); COMMIT; END LOOP; END \$\$"
    undo_measure undo-many --since "xid:$xid" --table users --kind delete
    result undo-memory "$peak"
    undo_rest
    pg_stop "$mount/data" immediate && umount_vol "$mount" && rm -rf "$work"
}
