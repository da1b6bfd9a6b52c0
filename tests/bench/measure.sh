#!/bin/bash
# Sets the systems up, and makes the measurements of run.sh.
#
# A turn is one case on one system in one round. A turn that fails ends this script, which takes
# all its mounts and servers with it. run.sh then starts it again, and it goes on from these files
# in $progress:
#
#     measurements   see report.py
#     run            the fields that all measurements of this run share
#     begun          the turns that are not to be made again
#     turn           the one that is being made; run.sh moves it to
#     failed         cases that are left out on a system from then on
#     start          as old as the first attempt
#     cluster.NAME   see clusters.sh

here=$(cd "$(dirname "$0")" && pwd)
export TMPDIR=${BENCH_DIR:-/var/tmp}
# shellcheck source=../sh/lib.sh
. "$here/../sh/lib.sh"
tap_done=yes # what is printed here isn't TAP
progress=${PAGEFS_BENCH_PROGRESS:-$T}

seconds=${BENCH_SECONDS:-3}
fio_seconds=$(((seconds + 2) / 3))
rounds=${BENCH_ROUNDS:-3}
hang_seconds=${BENCH_HANG:-1800}

# shellcheck source-path=SCRIPTDIR
. "$here/systems.sh"
. "$here/clusters.sh"
. "$here/profile.sh"
. "$here/workloads.sh"
. "$here/cold.sh"
. "$here/tuning.sh"
. "$here/sustained.sh"
. "$here/alternating.sh"
. "$here/production.sh"
. "$here/loads.sh"
. "$here/copies.sh"
. "$here/databases.sh"
. "$here/gateway_selects.sh"
. "$here/following.sh"
. "$here/mistakes.sh"
. "$here/pageserver.sh"
. "$here/remote.sh"
. "$here/bucket_commits.sh"
. "$here/cold_bucket.sh"
. "$here/lost_compute.sh"
. "$here/imports.sh"
. "$here/volumes.sh"
. "$here/readers.sh"
. "$here/many_branches.sh"

# case_NAME measures on $system, and reports by `result`. The short cases take turns, round after
# round. The others run once, in this order: Ceph comes last, since it keeps running.
short=(tpcb-1 tpcb-8 select latency spill temp copy index dump cold throttled
    tuning-writes tuning-reads tuning-workload)
long=(history sustained sustained-copies sustained-slow sustained-btrfs transactions
    transactions-slow sysbench half-load serial sustained-served copies copies-large db-create
    test-suite gateway-selects follow follow-logical mistakes undo ha pageserver-takeover
    pageserver-mount pageserver-reads bucket-commits bucket-cold bucket-recovery import remote)
on_request=(tuning-io-method light-space db-many branches-many volumes-idle volumes-readers
    volumes-misses alternating append load load-model bucket-cold-limited bucket-cold-schema
    bucket-cold-large bucket-cold-large-more)

# The systems of a case unless BENCH_SYSTEMS is set. A case that isn't here runs only on pagefs.
declare -A compared=(
    [tpcb-8]='pagefs ext4 served standbys' [copy]='pagefs ext4 served'
    [cold]='pagefs light ext4 served'
    [sustained-btrfs]='pagefs btrfs btrfs-no-images' [sustained-served]='served standbys'
    [tuning-reads]='pagefs served' [half-load]='ext4 pagefs'
)
for name in tpcb-1 select latency spill temp index dump throttled history sustained sustained-slow \
    transactions transactions-slow sysbench append load; do
    compared[$name]='pagefs ext4'
done

if test -n "${BENCH_LIST-}"; then
    printf '%s\n' "${short[@]}" "${long[@]}"
    printf '%s (on request)\n' "${on_request[@]}"
    exit
fi

note() { printf '%s\n' "$*" >&2; }

# remark TEXT: for below the report
remark() { printf '%s\n' "$*" >>"$progress/remarks"; }

# Also from within $(…).
die() {
    note "bench: $*"
    tail -n5 "$T/volume.log" 2>/dev/null >&2
    test "$BASHPID" = $$ || kill -TERM $$
    exit 1
}

# result ROW VALUE: as the cases say it, of the $system whose turn it is
result() {
    [[ $2 =~ ^-?[0-9.]+(e[-+]?[0-9]+)?$ ]] || die "$1 on $system is '$2', not a number"
    printf '%s\t%s\t%s\t%s\n' "$1" "$system" "$2" "$run_fields" >>"$progress/measurements"
    note "    $system: $1 $2"
}

calc() { awk "BEGIN { print $1 }"; }
chosen() {
    if test -n "${BENCH_ONLY-}"; then
        [[ ",$BENCH_ONLY," == *",$1,"* ]]
    else
        [[ " ${on_request[*]} " != *" $1 "* ]]
    fi
}
elapsed() { echo $((EPOCHSECONDS - $(stat -c %Y "$progress/start"))); }

# systems_of CASE
systems_of() {
    local list=${compared[$1]-pagefs}
    test -z "${compared[$1]-}" || list=${BENCH_SYSTEMS:-$list}
    echo "${list//,/ }"
}

# attempt WHAT COMMAND…: unless it has failed before. If it ends this script, run.sh knows what did.
attempt() {
    local what=$1
    shift
    ! grep -qxF "$what" "$progress/failed" || return 0
    echo "$what" >"$progress/turn"
    "$@"
    rm "$progress/turn"
}

measure() {
    wait_for 60 at_rest
    if test "$system" = awake; then awake "case_$1"; else "case_$1"; fi
}

# take_turn CASE SYSTEM ROUND
take_turn() {
    system=$2
    test -n "${root[$system]-}" && ! grep -qxF "$*" "$progress/begun" || return 0
    echo "$*" >>"$progress/begun"
    attempt "$1 on $system" measure "$1"
}

descendants() {
    local id
    for id in $(pgrep -P "$1"); do echo "$id" && descendants "$id"; done
}

# Ends a turn that hangs. The shell takes its signal only when the command that it waits for ends.
watch_turns() {
    local begun id
    while sleep 5; do
        begun=$(stat -c %Y "$progress/turn" 2>/dev/null) || continue
        ((EPOCHSECONDS - begun > hang_seconds)) || continue
        note "bench: no end after $hang_seconds s: $(<"$progress/turn")"
        kill -TERM $$
        for id in $(descendants $$); do
            test "$id" = "$BASHPID" || kill -KILL "$id" 2>/dev/null
        done
        return
    done
}

# measure_case CASE ROUND
measure_case() {
    local turns turn
    chosen "$1" || return 0
    note "[$(elapsed) s] $1, round $2"
    read -ra turns < <(systems_of "$1")
    for ((turn = 0; turn < ${#turns[@]}; turn++)); do
        take_turn "$1" "${turns[(turn + $2 - 1) % ${#turns[@]}]}" "$2"
    done
}

test -z "${PAGEFS_BENCH_NET-}" || ip link set lo up
need_postgres
version=$(pagefs --version)
run_fields=$(<"$progress/run")$'\t'${version#pagefs }$'\t'$PGMAJOR
watch_turns &
adopt "$!" && disown

wanted=pagefs
for name in "${short[@]}" "${long[@]}" "${on_request[@]}"; do
    ! chosen "$name" || wanted+=" $(systems_of "$name")"
done
for name in pagefs light nouring pagefs-defaults served ext4 awake ext4-defaults standbys \
    xfs btrfs btrfs-no-images; do
    [[ " $wanted " != *[[:space:]]${name}[[:space:]]* ]] || attempt "set-up of $name" set_up "$name"
done
test -n "${root[pagefs]-}" || die 'pagefs does not come up'
note "Postgres $PGMAJOR on ${systems[*]}, $(df --output=source,fstype "$T" | tail -n1)"
remark "FUSE over io_uring: $(pagefs status --json "$T/volume" | jq .uring)."

for ((pass = 1; pass <= rounds; pass++)); do
    for name in "${short[@]}"; do measure_case "$name" $pass; done
done
test -z "${root[served]-}" || pageserver_umount # the cases below mount it themselves
for name in "${long[@]}" "${on_request[@]}"; do measure_case "$name" 1; done
note "[$(elapsed) s] done"
disown -a # or the shell reports each process that is ended now
