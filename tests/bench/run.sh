#!/bin/bash
# Compare pagefs with the local filesystems on the same disk. `make bench` calls it; as root.
#
#     tests/bench/run.sh [--out DIR] [--json FILE] [--list]
#
#     --out DIR                write the measurements there, with a table and a plot of them
#     BENCH_FULL=1             all cases on all systems, with the defaults in brackets
#     BENCH_ONLY=name,name     these cases alone (--list shows them)
#     BENCH_SYSTEMS=name,name  on these; otherwise on those that a case's goals name
#         pagefs               embedded, with the settings of `pagefs pg tune`
#         ext4, xfs, btrfs     with the settings that are safe there and help
#         pagefs-defaults, ext4-defaults    without any option or setting
#         served               by a pageserver and three safekeepers, behind a network
#         standbys             ext4 with two synchronous standbys, behind the same network
#         nouring              pagefs without io_uring, if it is on (tests/with-uring)
#         awake                ext4 on CPUs that don't halt
#     BENCH_POSTGRES=dir,dir   bin directories of Postgres: all is measured on each ($PGBIN)
#     BENCH_SETTINGS='a=1 b=2' more settings for the servers of all these systems
#     BENCH_SECONDS=3 (15)     how long one measurement takes
#     BENCH_ROUNDS=3           how often each is made; the median counts
#     BENCH_MINUTES=10         after so long on one Postgres, only first rounds are made
#     BENCH_HANG=120           seconds after which a measurement counts as failed
#                              With BENCH_ONLY or BENCH_FULL these two have no default.
#     BENCH_OPTIONS=noawake    options for the mounts
#     BENCH_SERVED_OPTIONS=    more for the served one
#     BENCH_PROFILE=1          count system calls, wake-ups and requests, by perf
#     BENCH_DIR=/var/tmp       a directory on the disk to be used
#     BENCH_GIB=10             size of the database that is written for the memory case
#     BENCH_SCALE=20 (50)      of pgbench; the table for sorts, loads and cold reads grows with it
#     BENCH_SUSTAINED_SCALE=200, BENCH_SUSTAINED_SECONDS=170   of the cases sustained*
#     BENCH_SUSTAINED_MIB=1536 their memory; by default half of the data
#     BENCH_KEEP=dir           keep their filled cluster there, and use it again
#     BENCH_CONTENDERS=pagefs,ext4   of the case alternating: that load at scale 100, in turns of
#                              1 s. Also served and standbys. Append settings: +buffers, +datasync,
#                              +delay, +all or +NAME=VALUE. other-pagefs and other-served use
#     BENCH_OTHER=dir          the programs of another build
#     BENCH_TURNS=8:60,1:20    numbers of clients, each with its number of turns
#     BENCH_LONG_MIB=128       the smallest history of the case long-history
#     BENCH_FOLLOW_SECONDS=60  of TPC-B, whose WAL a follower then replays
#     BENCH_FOLLOW_WAIT=300    seconds from production's checkpoint to a copy of its follower
#     BENCH_FOLLOW_TPS=1000    production's load meanwhile
#     BENCH_HISTORY_GIB=1      size of the database of the cases branch*, history-space and restore
#     BENCH_LOOP_GIB=8 (24)    size of the files that xfs and btrfs are in; twice the above at least
#     BENCH_HISTORY_TRANSACTIONS=100000   for the case history: 1,000 times the scale
#     BENCH_MISTAKES_MIB=100,1024 (100,10240)  a small and a large table for pg diff and pg undo
#     BENCH_UNDO=100000,300 (1000000,3000)  updated rows and small transactions to take back
#     BENCH_QUORUM_SCALE=20  of pgbench with safekeepers and with standbys
#     BENCH_REMOTE_SCALE=68  of pgbench in object storage (1 GiB), and
#     BENCH_REMOTE_TIMES=4   so many times that for the large database
#     BENCH_GATEWAY_SCALE=10   of pgbench, for selects through the gateway
#     BENCH_DB_SCALE=68        of the parent for `db create`; a seventh of it for
#     BENCH_DB_SIBLINGS=1000   so many sibling databases, and a tree of
#     BENCH_DB_DEPTH=25        this depth
#     BENCH_FAILOVER=warm    or cold: the other machine has nothing of the volume
#     BENCH_FAILOVERS=10 (100)    by pagefs ha, to a standby
#     BENCH_PAGESERVER_MIB=512    of random pages on a served branch, and
#     BENCH_PAGESERVER_DELAY=150  µs that the network to it takes in each direction
#     BENCH_PAGESERVER_RATE=0     MiB/s of sustained writes to it; 0: as fast as they go
#                                 They last a minute (an hour).
#     BENCH_VOLUMES=1000          idle ones on one pageserver, which are watched for
#     BENCH_VOLUMES_SECONDS=40    so long when closed, and a quarter of that while open
#     BENCH_READERS_PERCENT=10    of one CPU, for each pageserver of the case volumes-readers
#
# A round goes through all cases. Systems take turns within a case, so that a disk that gets slower
# does so for all of them, and each round begins with another one. If a case fails on a system, the
# rest goes on without it, on new mounts, and the exit code is 1.
set -u

here=$(cd "$(dirname "$0")" && pwd)
json=
report=
while test $# -gt 0; do
    case $1 in
    --json) json=$(realpath -m "${2:?needs a file}") && shift ;;
    --out) report=$(realpath -m "${2:?needs a directory}") && shift ;;
    --list) BENCH_LIST=yes exec "$here/measure.sh" ;;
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
touch "$progress"/{measurements,begun,failed,profiles,remarks,tables}
if test -n "$report"; then
    mkdir -p "$report" && : >"$report/measurements.tsv" &&
        ln -sf "$report/measurements.tsv" "$progress/measurements" || exit
fi

IFS=, read -ra installations <<<"${BENCH_POSTGRES:-${PGBIN-}}"
for bin in "${installations[@]-}"; do
    until PGBIN=$bin PAGEFS_BENCH_PROGRESS=$progress "${network[@]}" "$here/measure.sh"; do
        if test ! -s "$progress/turn"; then
            echo "the rest on ${bin:-Postgres}" >>"$progress/failed"
            break
        fi
        cat "$progress/turn" >>"$progress/failed"
        rm "$progress/turn"
    done
    rm -rf "$progress"/{start,cluster.*}
done

machine() {
    printf '%s CPUs (%s), %s GiB of memory, Linux %s\n' "$(nproc)" \
        "$(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)" \
        "$(free -g | awk '/^Mem/ { print $2 }')" "$(uname -r | cut -d. -f1,2)"
}

printf '\npagefs against local filesystems on the same disk: medians of the rounds\n'
python3 -B "$here/report.py" "$progress/measurements" ${json:+"$json"}
if test -n "$report"; then
    python3 -B "$here/report.py" --page "$report/measurements.tsv" "$report" "$(machine)"
    printf '\nThe table and the plot are in %s: table.md, ratios.svg\n' "$report"
fi
cat "$progress/tables"
if test -s "$progress/profiles"; then
    printf '\n%s %s\n' '| for each operation | on | system calls | wake-ups | switches |' \
        '% of the CPUs in pagefs, user + kernel | % idle | requests |'
    cat "$progress/profiles"
fi
echo
sort -u "$progress/remarks"
cat <<END
JIT is off, and so is autovacuum unless a row says sustained or systems alternate;
what isn't named has its default.
Postgres' files are read into the kernel's cache first, unless a row says cold. Then the mount is
new, and the files below it are dropped from that cache. Each measurement begins after a checkpoint,
and when pagefs has finished flushing and merging what was written before.
fio and the small files: through the page cache, one thread. Bytes are those that the disk was told
to write, by whomever: nothing else should be at work.
xfs and btrfs are in files on that disk, through loop devices, which costs them some speed.
While requests come quickly pagefs keeps idle CPUs from halting (mount.pagefs(8), noawake).
"awake" is ext4 with the same help: p:ext4 divided by p:awake is how much of a ratio is due to it.
It took $SECONDS s.
END
test ! -s "$progress/failed" || { sed 's/^/FAILED: /' "$progress/failed" && exit 1; }
