#!/bin/bash
# Compare pagefs with the local filesystems on the same disk. `make bench` calls it; as root.
#
#     tests/bench/run.sh [--out DIR] [--json FILE] [--list]
#
#     --out DIR                write the measurements there, with a table and a plot of them
#     BENCH_FULL=1             all cases, not ten minutes of them, with the defaults in brackets
#     BENCH_ONLY=name,name     these cases alone (--list shows them)
#     BENCH_SECONDS=5 (15)     how long one measurement takes
#     BENCH_ROUNDS=3           how often each is made; the median counts
#     BENCH_SYSTEMS=pagefs,nouring,ext4,awake(,xfs,btrfs)  nouring: pagefs without io_uring, if it
#                              is on (tests/with-uring); awake: ext4 on CPUs that don't halt
#     BENCH_OPTIONS=noawake    more options for the mounts
#     BENCH_PROFILE=1          count system calls, wake-ups and requests, by perf
#     BENCH_DIR=/var/tmp       a directory on the disk to be used
#     BENCH_GIB=10             size of the database that is written for the memory case
#     BENCH_SCALE=50           of pgbench
#     BENCH_HISTORY_GIB=1      size of the database of which branches are made
#     BENCH_LOOP_GIB=8         size of the files that xfs and btrfs are in; twice the above at least
#     BENCH_HISTORY_TRANSACTIONS=100000
#     BENCH_MISTAKES_MIB=100,1024 (100,10240)  a small and a large table for pg diff and pg undo
#     BENCH_QUORUM_SCALE=20  of pgbench with safekeepers and with standbys
#     BENCH_REMOTE_SCALE=68  of pgbench in object storage (1 GiB), and
#     BENCH_REMOTE_TIMES=4   so many times that for the large database
#     BENCH_FAILOVER=warm    or cold: the other machine has nothing of the volume
#     BENCH_FAILOVERS=10 (100)    by pagefs ha, to a standby
#     BENCH_PAGESERVER_MIB=512    of random pages on a served branch, and
#     BENCH_PAGESERVER_DELAY=150  µs that the network to it takes in each direction
#     BENCH_PAGESERVER_RATE=0     MiB/s of sustained writes to it; 0: as fast as they go
#                                 They last a minute (an hour).
#
# Systems take turns within a round, so that a disk that gets slower does so for all of them, and
# each round begins with another one.
set -u

args=("$@")
json=
report=
list=
while test $# -gt 0; do
    case $1 in
    --json) json=$(realpath -m "${2:?needs a file}") && shift ;;
    --out) report=$(realpath -m "${2:?needs a directory}") && shift ;;
    --list) list=yes ;;
    *) sed -n '2,/^set/s/^# \?//p' "$0" >&2 && exit 2 ;;
    esac
    shift
done

here=$(cd "$(dirname "$0")" && pwd)
# In a network of its own, which it may slow down; not if a store is elsewhere.
if test -z "${PAGEFS_BENCH_NET-}${PAGEFS_TEST_S3_ENDPOINT-}" && unshare --net true 2>/dev/null; then
    export PAGEFS_BENCH_NET=own
    exec unshare --net "$0" "${args[@]}"
fi
test -z "${PAGEFS_BENCH_NET-}" || ip link set lo up
export TMPDIR=${BENCH_DIR:-/var/tmp}
# shellcheck source=../sh/lib.sh
. "$here/../sh/lib.sh"
tap_done=yes # what is printed here isn't TAP
# shellcheck source=systems.sh
. "$here/systems.sh"
# shellcheck source=profile.sh
. "$here/profile.sh"
# shellcheck source=cases.sh
. "$here/cases.sh"
# shellcheck source=history.sh
. "$here/history.sh"
# shellcheck source=quorum.sh
. "$here/quorum.sh"
# shellcheck source=remote.sh
. "$here/remote.sh"
# shellcheck source=pageserver.sh
. "$here/pageserver.sh"
# shellcheck source=mistakes.sh
. "$here/mistakes.sh"

basic=" ${together[*]} "
together+=("${history_together[@]}" "${quorum_together[@]}")
alone+=("${history_alone[@]}" "${remote_alone[@]}" "${pageserver_alone[@]}" mistakes)
# In one round: they take long, and say quantiles themselves.
once=" ${history_together[*]} failover "

note() { printf '%s\n' "$*" >&2; }

machine() {
    printf '%s CPUs (%s), %s GiB of memory, Linux %s, Postgres %s\n' "$(nproc)" \
        "$(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo)" \
        "$(free -g | awk '/^Mem/ { print $2 }')" "$(uname -r | cut -d. -f1,2)" \
        "$("$PGBIN/postgres" -V | grep -oE '[0-9]+' | head -n1)"
}

die() {
    note "bench: $*"
    tail -n5 "$T/volume.log" 2>/dev/null >&2
    exit 1
}

if test -n "$list"; then
    printf '%s\n' "${together[@]}" "${alone[@]}"
    exit
fi

if test -n "${BENCH_FULL-}"; then
    : "${BENCH_SECONDS:=15}" "${BENCH_SYSTEMS:=pagefs,nouring,ext4,awake,xfs,btrfs}"
    export BENCH_FAILOVERS=${BENCH_FAILOVERS:-100}
else
    : "${BENCH_SECONDS:=5}" "${BENCH_SYSTEMS:=pagefs,nouring,ext4,awake}" "${BENCH_FILES:=30000}"
    once+='init '
    short=null,init,tpcb-1,tpcb-8,tpcb-8-fpw,select,seqread,randwrite-fsync,files,branch,mistakes
    : "${BENCH_ONLY:=$short}"
fi
seconds=$BENCH_SECONDS
fio_seconds=$(((seconds + 2) / 3))
rounds=${BENCH_ROUNDS:-3}
measurements=$T/measurements
: >"$measurements"

chosen() { test -z "${BENCH_ONLY-}" || [[ ",$BENCH_ONLY," == *",$1,"* ]]; }

# result ROW VALUE: as the cases say it, of the $system whose turn it is
result() {
    printf '%s\t%s\t%s\n' "$1" "$system" "$2" >>"$measurements"
    note "    $system: $1 $2"
}

test "$(id -u)" = 0 || die "mounting takes root"
need_postgres
IFS=, read -ra wanted <<<"$BENCH_SYSTEMS"
set_up "${wanted[@]}"
note "Systems: ${systems[*]}, on $(df --output=source,fstype "$T" | tail -n1), $(nproc) CPUs"

for name in "${together[@]}"; do
    chosen "$name" || continue
    for ((round = 1; round <= rounds; round++)); do
        test $round = 1 || [[ "$once" != *" $name "* ]] || break
        note "$name, round $round of $rounds"
        for system in "${systems[@]}"; do
            [[ $system != @(awake|nouring) || $basic == *" $name "* ]] || continue
            wait_for 60 at_rest
            if test "$system" = awake; then
                awake "case_$name" awake
            else
                "case_$name" "$system"
            fi
        done
        systems=("${systems[@]:1}" "${systems[0]}") # another one begins
    done
done
for name in "${alone[@]}"; do
    if chosen "$name" && test -n "${root[pagefs]-}"; then
        note "$name"
        system=pagefs
        "case_$name" pagefs
    fi
done

printf '\npagefs against local filesystems on the same disk: medians of %d rounds\n\n' "$rounds"
python3 -B "$here/report.py" "$measurements" ${json:+"$json"}
if test -n "$report"; then
    mkdir -p "$report" && cp "$measurements" "$report/measurements.tsv"
    python3 -B "$here/report.py" --page "$report/measurements.tsv" "$report" "$(machine)"
    printf '\nThe table and the plot are in %s: table.md, ratios.svg\n' "$report"
fi
print_profiles
cat <<END

Postgres: on pagefs full_page_writes=off, which is safe there; elsewhere on, which is its default.
Its files are read into the kernel's cache before TPC-B and selects.
fio and the small files: through the page cache, one thread, $fio_seconds s. Bytes are those that
the disk was told to write, by whomever: nothing else should be at work.
Each measurement begins when pagefs has finished flushing and merging what was written before.
xfs and btrfs are in files on that disk, through loop devices.
A stat of a file just written is a request, since the kernel can't know its times; the next is not.
While requests come quickly pagefs keeps idle CPUs from halting (mount.pagefs(8), noawake).
"awake" is ext4 with the same help: p:ext4 divided by p:awake is how much of a ratio is due to it.
FUSE over io_uring: $(pagefs status --json "$T/volume" 2>/dev/null | jq .uring).
END
