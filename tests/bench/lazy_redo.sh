#!/bin/bash
# How soon a copy of a busy primary has full speed, as root: lazy_redo.sh [TRANSACTIONS] >FILE
#
# A primary on pagefs runs so many TPC-B transactions after a checkpoint, without page images, and
# then rests. With FOLLOWER=1 it is outside the volume, has images, and its standby is copied.
# BENCH_OTHER names the programs of the previous release, which do the same on a mount of their own.
# `report.py FILE` shows the results.
if test -n "${BENCH_OTHER-}"; then
    PAGEFS_BIN=$BENCH_OTHER SYSTEM=previous BENCH_OTHER='' "$0" "$@" || exit
    unset BENCH_OTHER
fi
export PAGEFS_BIN=${PAGEFS_BIN:-$PWD/build/gcc-release/bin}
# shellcheck source=tests/sh/lib.sh
. "$(dirname "$0")/../sh/lib.sh"
need_postgres
need jq perf
m=$T/m port=$(free_port) copy_port=$(free_port) standby_port=$(free_port) system=${SYSTEM:-pagefs}
main=$m/branches/main/data primary=${FOLLOWER:+$T/primary}
export PAGEFS_VOLUME=$m
mkvol "$T/v" && mount_vol "$T/v" "$m" && pg_init "${primary:=$main}" -N || bail 'no cluster'
printf '%s\n' checkpoint_timeout=1d max_wal_size=100GB synchronous_commit=off \
    "full_page_writes=${FOLLOWER:-0}" wal_keep_size=10GB >>"$primary/postgresql.conf"
bench() { "$PGBIN/pgbench" -p "$@" >/dev/null 2>&1; }
pg_start "$primary" "$port" && bench "$port" -i -I dtGvp -s "${SCALE:-30}" || bail 'no data'
if test -n "${FOLLOWER-}"; then
    install -d -o postgres -m 700 "$main" &&
        as_postgres "$PGBIN/pg_basebackup" -p "$port" -c fast -RND "$main" &&
        pg_start "$main" "$standby_port" || bail 'no standby'
else
    sql "$port" checkpoint
fi

result() { printf 'lazy-%s\t%s\t%s\t%s\n' "$1" "$system" "$2" "$PGMAJOR"; }
timed() { # ROW COMMAND…
    local start=$EPOCHREALTIME
    quietly "${@:2}" || bail "$1 has failed"
    result "$1" "$(awk "BEGIN { print $EPOCHREALTIME - $start }")"
}
start() { pagefs branch create copy --from busy && pagefs pg start copy --port "$copy_port"; }
stop() { quietly pagefs pg stop copy --mode immediate && wait_for 60 pagefs branch delete copy; }
scan() { sql "$copy_port" 'select sum(abalance) from pgbench_accounts'; }
has_replayed() { test "$(sql "$standby_port" "select pg_last_wal_replay_lsn() >= '$1'")" = t; }

# The threads named `volume` make the summaries; the mount's children redo hot pages.
load() {
    perf record -q -a -F 99 -o "$T/perf" -- "$PGBIN/pgbench" -p "$port" -n -M prepared -c 4 \
        -t $(($1 / 4)) >/dev/null 2>&1 &
    perf record -q -p "$(pagefs status -j | jq .pid)" -F 99 -o "$T/perf.mount" -- \
        tail --pid $! -f /dev/null
    wait $! || bail 'no load, or no perf'
    result background "$(awk -v all="$(perf script -i "$T/perf" -F comm | grep -vc swapper)" \
        '$1 ~ /^(volume|pagefs-redo|postgres)$/ { n++ } END { print 100 * n / all }' \
        <(perf script -i "$T/perf.mount" -F comm))"
}

copy_three_times() {
    timed start start
    timed first bench "$copy_port" -n -t 1
    timed next bench "$copy_port" -n -t 2000
    stop
    quietly start && timed scan scan && stop
    quietly start && timed scan-again scan && stop
    timed psql pagefs psql busy -Xc 'select * from pgbench_accounts where aid = 1'
}

load "${1:-400000}"
test -z "${FOLLOWER-}" || wait_for 600 has_replayed "$(sql "$port" 'select pg_current_wal_lsn()')"
quietly pagefs snapshot create busy
result wal "$(sql "$port" 'select (pg_current_wal_lsn() - redo_lsn)::int8 >> 20
    from pg_control_checkpoint()')"
PAGEFS_LAZY_REDO=require copy_three_times
test "$system" = previous || system=plain PAGEFS_LAZY_REDO=off copy_three_times
quietly pagefs pg check-redo busy || bail 'the recoveries differ'
# shellcheck disable=SC2034 # for lib.sh: this is no test, so it prints no plan
tap_done=yes
