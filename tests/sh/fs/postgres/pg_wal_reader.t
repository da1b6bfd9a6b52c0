#!/bin/bash
# tier: full
# sanitizers: address
# postgres: each version
# pagefs reads the same in pg_control as pg_controldata, and the same records as pg_waldump.
# `make check-postgres` tries each version. With WRITE_GOLDEN, samples are kept for the unit tests.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need perl

port=$(free_port)
read_ours() { "$PAGEFS_TEST_TOOLS/pgwalwalk" "$D" "$@"; }
ours() { read_ours "$1" "${2-$from}"; }
theirs() { # TIMELINE LSN
    local segment
    for segment in "$D/pg_wal/"0???????????????????????; do # pg_waldump may fail on an unused one
        ! cmp -sn 8192 /dev/zero "$segment" || rm "$segment"
    done
    "$PGBIN/pg_waldump" -p "$D/pg_wal" -t "$1" -s "$2" 2>/dev/null | perl -ne '
        m|^rmgr: (\w+).*?/ *(\d+), tx: *(\d+), lsn: (\w+)/0*(\w+)| or next;
        print "$4/$5 $2 $3 $1";
        print " $1" if /^rmgr: XLOG .* desc: (CHECKPOINT_SHUTDOWN|SWITCH)\b/;
        print " CREATE $1" if /^rmgr: Tablespace .* desc: CREATE \d+ (".*")/;
        print "\n"'
}
same() { # NAME TIMELINE LSN
    theirs "$2" "$3" >"$T/theirs"
    test -s "$T/theirs" || bail "pg_waldump finds nothing from $3 on"
    outputs "$version: $1: $(wc -l <"$T/theirs") records" "$(<"$T/theirs")" ours "$2" "$3"
}
same_control() { # NAME
    read_ours | sed 's/:.*/:/' >"$T/labels"
    LC_ALL=C "$PGBIN/pg_controldata" "$D" | sed -E 's/: */: /; s,/0+(\w),/\1,' |
        grep -Ff "$T/labels" >"$T/fields"
    test -s "$T/fields" || bail 'no control data'
    outputs "$version: pg_control $1: $(wc -l <"$T/fields") fields" "$(<"$T/fields")" read_ours
}
field() { sed -n "s/^$1: //p" "$T/fields"; }
message() { sql "$port" "select pg_logical_emit_message(true, 'x', repeat('x', $1))"; }
segment_of() { echo "$D/pg_wal/$(sql "$port" "select pg_walfile_name('$1')")"; }

# The state of a crash, with a little WAL since the last checkpoint: a segment that was switched,
# and four pages of the next.
keep_sample() {
    local to=tests/unit/golden/postgres/$version redo
    redo=$(field "Latest checkpoint's REDO location")
    mkdir -p "$to"
    head -c 512 "$D/global/pg_control" >"$to/pg_control"
    cp "$T/fields" "$to/fields"
    theirs 1 "$redo" >"$to/records"
    cat "$D/pg_wal/$(printf '00000001%016X' $((0x${redo#*/} >> 20)))" \
        "$D/pg_wal/$(printf '00000001%016X' $(((0x${redo#*/} >> 20) + 1)))" |
        head -c $((1048576 + 32768)) | zstd -19 >"$to/wal.zst"
}

small_crash() {
    pg_start "$D" "$port" || bail 'no server'
    sql "$port" 'create table s (n int primary key); select pg_switch_wal()' >"$T/.out"
    sql "$port" 'checkpoint'
    as_postgres mkdir "$spaces/$version"
    sql "$port" "create tablespace s location '$spaces/$version'"
    sql "$port" 'insert into s select generate_series(1, 5); select pg_switch_wal()' >"$T/.out"
    message 20000 >"$T/.out"
    pg_stop "$D" immediate
    same_control 'after a crash'
    test -z "${WRITE_GOLDEN-}" || keep_sample
}

compare_version() {
    D=$T/data$version
    pg_init "$D" --no-sync --wal-segsize=1 || bail 'no cluster'
    printf '%s\n' 'wal_keep_size = 1GB' 'fsync = off' 'full_page_writes = on' 'autovacuum = off' \
        "restore_command = 'false'" 'wal_level = logical' 'max_connections = 21' \
        'max_worker_processes = 5' 'max_wal_senders = 3' 'max_prepared_transactions = 7' \
        'max_locks_per_transaction = 77' >>"$D/postgresql.conf"
    same_control 'of a new cluster'
    from=$(field 'Latest checkpoint location')
    small_crash

    pg_start "$D" "$port" || bail 'no server'
    sql "$port" "create table t as select n, repeat('x', n % 300) from generate_series(1, 3000) n"
    message 2500000 >"$T/.out"
    sql "$port" 'select pg_switch_wal()' >"$T/.out"
    sql "$port" 'delete from t where n % 7 = 0'
    cut=$(segment_of "$(message 1500000)")
    pg_stop "$D" immediate
    same 'records across pages and segments, and a switch' 1 "$from"

    rm "$cut"
    outputs '... the WAL ends before a record that lacks its end' \
        "$(sed '/ 1500[0-9][0-9][0-9] /,$d' "$T/theirs")" ours 1
    pg_start "$D" "$port" || bail 'no server'
    sql "$port" 'delete from t where n % 5 = 0'
    pg_stop "$D"
    same 'it goes on where recovery has written over that' 1 "$from"
    cp "$T/theirs" "$T/first"

    as_postgres touch "$D/recovery.signal"
    pg_start "$D" "$port" hot_standby=off || bail 'no server'
    wait_for 60 sql "$port" 'delete from t'
    pg_stop "$D"
    same 'a new timeline' 2 "$(cut -f2 "$D/pg_wal/00000002.history")"
    outputs '... after its ancestor' "$(cat "$T/first" "$T/theirs")" ours 2

    as_postgres touch "$D/standby.signal"
    pg_start "$D" "$port" || bail 'no server'
    pg_stop "$D"
    same_control 'of a standby'
}

spaces=$T/spaces
install -d -o postgres "$spaces"
version=$PGMAJOR
compare_version

first=$(printf '%s/pg_wal/00000001%08X%08X' "$D" 0 $((0x${from#*/} >> 20)))
second=$(ours 1 | sed -n '2s|^0/\([0-9A-F]*\) .*|\1|p')
flip "$first" $(((0x$second & 0xFFFFF) + 4))
is "$(ours 1 | wc -l)" 1 'a wrong checksum is the end'
rm "$first"
fails 1 'No such file' 'a missing first segment is an error' ours 1
mkfifo "$first"
fails 1 'not a regular file' '... and so is a pipe' ours 1
echo nonsense >"$D/pg_wal/00000002.history"
fails 1 'not the history of a timeline' '... and a damaged history' ours 2
flip "$D/global/pg_control" 16
fails 1 'checksum is wrong' '... and a damaged control file' ours 1
done_testing
