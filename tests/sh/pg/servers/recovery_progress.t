#!/bin/bash
# tier: full
# `pg start` shows how far production has replayed its WAL, and prefetches the pages that it names.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need strace
m=$T/m port=$(free_port)
mkvol "$T/volume" && mount_vol "$T/volume" "$m" -o branch=main || bail 'no mount'
run_initdb "$m/db" && echo "unix_socket_directories = '$PGHOST'" >>"$m/db/postgresql.conf" &&
    pg_start "$m/db" "$port" || bail 'no server'
sql "$port" 'CREATE TABLE t AS SELECT i, md5(i::text) FROM generate_series(1, 1000000) i'
pg_kill9 "$(head -n1 "$m/db/postmaster.pid")"

# The process that replays is held with a segment open, so the replay takes long enough.
hold_replay() {
    local id
    for id in $(pgrep -P "$(head -n1 "$m/db/postmaster.pid")"); do
        kill -STOP "$id" && wait_for 10 stands_still "$id"
        if find "/proc/$id/fd" -lname '*/pg_wal/0*[2-4]' | grep -q .; then
            replayer=$id
            return
        fi
        kill -CONT "$id"
    done 2>/dev/null
    return 1
}
spawn on_terminal pagefs pg start main -V "$m" -D db -p "$port" --pg-bindir "$PGBIN"
starter=$!
until hold_replay; do ! ended "$starter" || bail "no replay: $(<"$T/spawn.$starter.log")"; done
ok 'the command shows the replayed part of all WAL' wait_for 30 grep -Eq \
    'replay its WAL: [1-9][0-9.]* MiB of (9[0-9]|1[0-2][0-9])[0-9.]* MiB, [1-5]?[0-9] %' \
    "$T/spawn.$starter.log" || diag "$(<"$T/spawn.$starter.log")"
kill -CONT "$replayer"
ok '... and the server starts' wait "$starter"
adopt "$(head -n1 "$m/db/postmaster.pid")"
outputs '... with all rows' 1000000 sql "$port" 'SELECT count(*) FROM t'

# Without page images, the replay of these updates reads their pages.
pg_stop "$m/db" && pg_start "$m/db" "$port" full_page_writes=off autovacuum=off || bail 'no server'
table=$(sql "$port" "SELECT pg_relation_filepath('t')")
sql "$port" 'DELETE FROM t WHERE i % 500 = 0'
pg_kill9 "$(head -n1 "$m/db/postmaster.pid")"
ok 'it starts after another crash' env ASAN_OPTIONS=detect_leaks=0 strace -yo "$T/calls" \
    -e fadvise64 pagefs pg start main -V "$m" -D db -p "$port" --pg-bindir "$PGBIN"
adopt "$(head -n1 "$m/db/postmaster.pid")"
ok "... and has prefetched the table's pages" grep -q "$table>.*WILLNEED" "$T/calls"
pg_stop "$m/db" immediate
done_testing
