#!/bin/bash
# Measure what docs/figures.md shows, in about an hour. `make bench` calls it; as root.
#
#     tests/bench/run.sh [--out FILE] [--list]
#
#     --out FILE               write the measurements there, for report.py
#     BENCH_ONLY=name,name     these cases alone. --list shows them; those that it marks as
#                              "on request" aren't part of the usual run
#     BENCH_SYSTEMS=name,name  on these, instead of those that the figures compare
#         pagefs               a local volume, with the settings of `pagefs pg tune`
#         ext4, xfs, btrfs     with the settings that are safe there and help
#         btrfs-no-images      btrfs with full_page_writes=off, as many run it
#         pagefs-defaults, ext4-defaults    without any option or setting
#         served               by a pageserver and three safekeepers, behind a network
#         standbys             ext4 with two synchronous standbys, behind the same network
#         light                pagefs with the setting light_compression
#         nouring              pagefs without io_uring, if it is on (tests/with-uring)
#         awake                ext4 on CPUs that don't halt, as a busy mount keeps them
#     PGBIN=dir                the bin directory of Postgres
#     BENCH_SETTINGS='a=1 b=2' more settings for the servers of all these systems
#     BENCH_OPTIONS=noawake    options for the mounts
#     BENCH_SERVED_OPTIONS=    more for the served one
#     BENCH_SECONDS=3          how long one short measurement takes
#     BENCH_ROUNDS=3           how often each is made; the median counts
#     BENCH_HANG=1800          seconds after which a case counts as failed
#     BENCH_PROFILE=1          count system calls, wake-ups and requests, by perf
#     BENCH_DIR=/var/tmp       a directory on the disk to be used
#     BENCH_LOOP_GIB=8         size of the files that xfs and btrfs are in
#
# Sizes
#     BENCH_SCALE=20           of pgbench; the table for sorts, loads and cold reads grows with it
#     BENCH_SUSTAINED_SCALE=100, BENCH_SUSTAINED_SECONDS=120   of the cases sustained*
#     BENCH_SUSTAINED_MIB=768  their memory; by default half of the data
#     BENCH_KEEP=dir           keep their filled cluster there, and use it again
#     BENCH_LOAD_GIB=20        of the cases append and load, which need 1.3 times that on the disk
#     BENCH_FOLLOW_SECONDS=30  of TPC-B, whose WAL a follower then replays
#     BENCH_MISTAKES_MIB=100,1024  a small and a large table for pg diff and undo
#     BENCH_UNDO=300000,1000   updated rows and small transactions to undo
#     BENCH_FAILOVERS=5        by pagefs ha, to a standby
#     BENCH_PAGESERVER_MIB=512     of random pages on a served branch
#     BENCH_PAGESERVER_DELAY=150   µs that the network takes in each direction
#     BENCH_SCHEMA=file        an application's SQL script, for the case bucket-cold-schema
#     BENCH_DB_SIBLINGS=1000   databases of one gateway
#     BENCH_VOLUMES=1000       idle ones on one pageserver
#     BENCH_READERS_PERCENT=10 of one CPU, for each pageserver of the case volumes-readers
#
# The case alternating resolves small differences: it runs the sustained load in turns of 1 s.
#     BENCH_CONTENDERS=pagefs,ext4   also served and standbys. +NAME=VALUE adds a setting,
#                              and +mount.OPTION an option of a local mount
#     BENCH_OTHER=dir          the programs of another build, for other-pagefs and other-served
#     BENCH_TURNS=8:60,1:20    numbers of clients, each with its number of turns
#
# A round goes through all cases. Systems take turns within a case, so that a disk that gets slower
# does so for all of them, and each round begins with another one. If a case fails on a system, the
# rest goes on without it, on new mounts, and the exit code is 1.
set -u

here=$(cd "$(dirname "$0")" && pwd)
out=
while test $# -gt 0; do
    case $1 in
    --out) out=$(realpath -m "${2:?needs a file}") && shift ;;
    --list) BENCH_LIST=yes PAGEFS_BIN=${PAGEFS_BIN:-unused} exec "$here/measure.sh" ;;
    *) sed -n '2,/^set/s/^# \?//p' "$0" >&2 && exit 2 ;;
    esac
    shift
done
test "$(id -u)" = 0 || { echo 'bench: mounting takes root' >&2 && exit 1; }

# In a network of its own, which it may slow down; not if a store is elsewhere.
network=()
if test -z "${PAGEFS_TEST_S3_ENDPOINT-}" && unshare --net true 2>/dev/null; then
    export PAGEFS_BENCH_NET=own
    network=(unshare --net)
fi

# What outlives a measure.sh that fails; see there.
progress=$(mktemp -d "${BENCH_DIR:-/var/tmp}/pagefs-bench.XXXXXX") || exit
trap 'rm -rf "$progress"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
chmod 755 "$progress"
touch "$progress"/{measurements,start,begun,failed,profiles,remarks,tables}
if test -n "$out"; then
    : >"$out" && ln -sf "$out" "$progress/measurements" || exit
fi

# What each measurement records: the start of the run, the commit and the machine.
cpu() { sed -n "/^$1/{s/.*: //p;q}" /proc/cpuinfo; }
commit=$(git -C "$here" describe --always --dirty --abbrev=8 --exclude '*' 2>/dev/null)
printf '%s\t%s\t%s CPUs (%s), %s GiB of memory, Linux %s' "$(date -u +%FT%TZ)" \
    "${commit:-unknown}" "$(nproc)" "$(cpu 'model name'), family $(cpu 'cpu family')" \
    "$(free -g | awk '/^Mem/ { print $2 }')" "$(uname -r | cut -d. -f1,2)" >"$progress/run"

until PAGEFS_BENCH_PROGRESS=$progress "${network[@]}" "$here/measure.sh"; do
    if test ! -s "$progress/turn"; then
        echo 'the rest' >>"$progress/failed"
        break
    fi
    cat "$progress/turn" >>"$progress/failed"
    rm "$progress/turn"
done

echo
python3 -B "$here/report.py" "$progress/measurements"
cat "$progress/tables"
if test -s "$progress/profiles"; then
    printf '\n%s %s\n' '| for each operation | on | system calls | wake-ups | switches |' \
        '% of the CPUs in pagefs, user + kernel | % idle | requests |'
    cat "$progress/profiles"
fi
echo
sort -u "$progress/remarks"
echo "It took $SECONDS s. docs/figures.md describes the cases."
test ! -s "$progress/failed" || { sed 's/^/FAILED: /' "$progress/failed" && exit 1; }
