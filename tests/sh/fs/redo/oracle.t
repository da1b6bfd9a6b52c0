#!/bin/bash
# tier: full
# postgres: each version
# long: yes
# Lazy redo gives the same bytes as Postgres' own recovery, at the end of a workload and at POINTS
# random records in it, for each kind of cluster. SEED=n chooses the same records again, and
# ONLY=bare one kind of cluster. All copies share versions, from earlier and later points.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need python3
need jq
has_lazy_redo || skip_all 'lazy redo is for Postgres 14 to 19'
m=$T/m redo=$top/tests/sh/fs/redo port=$(free_port) points=${POINTS:-3}
choose_seed
export PAGEFS_VOLUME=$T/v
mkvol "$T/v" && mount_vol "$T/v" "$m" -o "log=$T/v.log" || bail 'no mount'

script() { quietly "$PGBIN/psql" -p "$port" -Xq -v ON_ERROR_STOP=1 -f "$redo/$1.sql"; }
records() { python3 "$redo/records.py" "$@"; }
same() {
    says '^Both recoveries gave the same [0-9]+ pages' "$1" pagefs pg check-redo "${@:2}" ||
        diag "$(grep redo "$T/v.log" | tail -n1)"
}
has_replayed() { test "$(sql "$1" "select pg_last_wal_replay_lsn() >= '$2'")" = t; }
flushed() {
    sql "$port" 'select txid_current()' >/dev/null && sql "$port" 'select pg_current_wal_lsn()'
}

# run_workload BRANCH on|off SETTING…: with or without checksums. BRANCH-standby follows it. Few
# buffers let the stored pages be of all ages. With checksums, the standby writes none.
run_workload() {
    local data=$m/branches/$1/data standby=$m/branches/$1-standby/data options=(-N --wal-segsize=1)
    local standby_port standby_settings=() from to
    standby_port=$(free_port)
    test "$2" = off || options+=(--data-checksums)
    test "$2" = off || standby_settings=(shared_buffers=128MB bgwriter_lru_maxpages=0)
    test "$2" = on || ! pg_since 18 || options+=(--no-data-checksums)
    quietly pagefs branch create "$1" && pg_init "$data" "${options[@]}" || return
    printf '%s\n' >>"$data/postgresql.conf" shared_buffers=2MB autovacuum=off fsync=off \
        max_wal_size=1GB checkpoint_timeout=1h max_prepared_transactions=1 "${@:3}"
    pg_start "$data" "$port" && script schema && pg_stop "$data" &&
        quietly pagefs branch create "$1-standby" --from "$1" &&
        as_postgres touch "$standby/standby.signal" && pg_start "$data" "$port" &&
        echo "primary_conninfo = 'host=$PGHOST port=$port'" >>"$standby/postgresql.conf" &&
        pg_start "$standby" "$standby_port" "${standby_settings[@]}" || return
    from=$(flushed) && script workload && to=$(flushed) &&
        wait_for 120 has_replayed "$standby_port" "$to" &&
        pg_stop "$standby" immediate && pg_stop "$data" immediate &&
        "$PGBIN/pg_waldump" -p "$data/pg_wal" -s "$from" -e "$to" >"$T/$1.wal"
}
versions_used() { pagefs status -j | jq .redo.versions_used; }
same_at_points() {
    local lsn
    for lsn in $(records sample "$seed$1" "$points" <"$T/${1%-standby}.wal"); do
        same "$1, at $lsn" "$1@pg:$lsn"
    done
}
try_cluster() {
    local used
    test "${ONLY:-$1}" = "$1" || return 0
    run_workload "$@" || bail "no workload on $1"
    used=$(versions_used)
    same_at_points "$1"
    same "$1, at its end" "$1"
    test "$points" = 0 ||
        ok '... where versions of those points were used' test "$(versions_used)" -gt "$used"
    same "$1-standby, at its end" "$1-standby"
    same_at_points "$1-standby"
}

try_cluster images on full_page_writes=on wal_compression=on wal_level=logical \
    track_commit_timestamp=on
try_cluster bare off
try_cluster sums on
try_cluster hints off full_page_writes=on wal_log_hints=on
if test -n "${ONLY-}"; then
    shortened "only the cluster $ONLY, at $points random points, and no planted faults"
    done_testing
fi
outputs 'the workload has each type of record that is lazy' '' \
    records missing "$PGMAJOR" "$T"/*.wal

remount() {
    umount_vol "$m" &&
        PAGEFS_FAILPOINT=$1:1:fail mount_vol "$T/v" "$m" -o "log=$T/v.log" || bail 'no mount'
}
remount redo-skip-page
prints 4 'base/[0-9/]+ differs in block' 'a planted fault is found' pagefs pg check-redo bare
remount redo-skip-map
prints 4 '_vm differs in block 0' '... also in the visibility map' pagefs pg check-redo bare
remount redo-wrong-hint
prints 4 'base/[0-9/]+ differs in block' '... and in a hint' pagefs pg check-redo sums
remount redo-wrong-version
same 'the first copy makes the versions' bare
prints 4 'differs in block' '... and the second finds a fault in one' pagefs pg check-redo bare
done_testing
