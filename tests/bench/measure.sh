#!/bin/bash
# Sets the systems up, and makes the measurements of run.sh on one version of Postgres.
#
# A turn is one case on one system in one round. A turn that fails ends this script, which takes
# all its mounts and servers with it. run.sh then starts it again, and it goes on from these files
# in $progress:
#
#     measurements   row, system, value and version of Postgres, with tabs between them
#     begun          the turns that are not to be made again
#     turn           the one that is being made; run.sh moves it to
#     failed         cases that are left out on a system from then on
#     start          as old as the first attempt on this version
#     cluster.NAME   see clusters.sh

here=$(cd "$(dirname "$0")" && pwd)
export TMPDIR=${BENCH_DIR:-/var/tmp}
# shellcheck source=../sh/lib.sh
. "$here/../sh/lib.sh"
tap_done=yes # what is printed here isn't TAP
progress=${PAGEFS_BENCH_PROGRESS:-$T}

if test -n "${BENCH_FULL-}"; then
    : "${BENCH_SECONDS:=15}" "${BENCH_SCALE:=50}" "${BENCH_LOOP_GIB:=24}"
    all=pagefs,nouring,pagefs-defaults,served,ext4,awake,ext4-defaults,standbys,xfs,btrfs
    : "${BENCH_SYSTEMS:=$all}"
    export BENCH_FAILOVERS=${BENCH_FAILOVERS:-100}
else
    : "${BENCH_SECONDS:=3}" "${BENCH_SCALE:=20}" "${BENCH_FILES:=30000}"
    if test -z "${BENCH_ONLY-}"; then
        BENCH_ONLY=tpcb-1,tpcb-8,snapshots,busy,latency,spill,temp,copy,index,dump,cold
        BENCH_ONLY+=,throttled,warm-restart,history,first-write
        : "${BENCH_MINUTES:=10}" "${BENCH_HANG:=120}"
    fi
fi
seconds=$BENCH_SECONDS
fio_seconds=$(((seconds + 2) / 3))
rounds=${BENCH_ROUNDS:-3}

# shellcheck source=systems.sh
. "$here/systems.sh"
# shellcheck source=clusters.sh
. "$here/clusters.sh"
# shellcheck source=profile.sh
. "$here/profile.sh"
# shellcheck source=cases.sh
. "$here/cases.sh"
# shellcheck source=workloads.sh
. "$here/workloads.sh"
# shellcheck source=cold.sh
. "$here/cold.sh"
# shellcheck source=copies.sh
. "$here/copies.sh"
# shellcheck source=history.sh
. "$here/history.sh"
# shellcheck source=quorum.sh
. "$here/quorum.sh"
# shellcheck source=remote.sh
. "$here/remote.sh"
# shellcheck source=pageserver.sh
. "$here/pageserver.sh"
# shellcheck source=volumes.sh
. "$here/volumes.sh"
# shellcheck source=readers.sh
. "$here/readers.sh"
# shellcheck source=mistakes.sh
. "$here/mistakes.sh"
# shellcheck source=gateway_selects.sh
. "$here/gateway_selects.sh"
# shellcheck source=databases.sh
. "$here/databases.sh"
. "$here/sustained.sh"
. "$here/alternating.sh"
. "$here/aged.sh"
. "$here/following.sh"
. "$here/long_history.sh"
. "$here/many_branches.sh"

on_any_system=" ${postgres_together[*]} ${workloads_together[*]} ${cold_together[*]} "
together=("${postgres_together[@]}" "${workloads_together[@]}" "${cold_together[@]}"
    "${copies_together[@]}" "${files_together[@]}" "${history_together[@]}" "${quorum_together[@]}")
alone+=("${history_alone[@]}" "${remote_alone[@]}" "${pageserver_alone[@]}" mistakes undo)
together+=("${sustained_together[@]}")
on_any_system+='sustained-served '
alone+=("${volumes_alone[@]}" follow follow-copies follow-logical long-history merge-cores)
alone+=(branches-many branches-small aged)
alone+=(gateway-selects "${databases_alone[@]}" alternating)
# In one round: they take long, and say quantiles or sizes themselves.
once=" ${history_together[*]} failover history ${sustained_together[*]} "
test -n "${BENCH_FULL-}" || once+='init '

# The systems of a case unless BENCH_SYSTEMS is set, where they aren't pagefs and ext4.
declare -A compared=(
    [sustained]='pagefs ext4 btrfs' [sustained-copies]=pagefs [sustained-served]='served standbys'
    [tpcb-8]='pagefs ext4 pagefs-defaults ext4-defaults served standbys nouring awake'
    [snapshots]='pagefs btrfs' [first-write]='pagefs btrfs'
    [copy]='pagefs ext4 served' [cold]='pagefs ext4 served' [warm-restart]=served
)

if test -n "${BENCH_LIST-}"; then
    printf '%s\n' "${together[@]}" "${alone[@]}"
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
    printf '%s\t%s\t%s\t%s\n' "$1" "$system" "$2" "$PGMAJOR" >>"$progress/measurements"
    note "    $system: $1 $2"
}

calc() { awk "BEGIN { print $1 }"; }
chosen() { test -z "${BENCH_ONLY-}" || [[ ",$BENCH_ONLY," == *",$1,"* ]]; }
elapsed() { echo $((EPOCHSECONDS - $(stat -c %Y "$progress/start"))); }

# systems_of CASE
systems_of() {
    local system list=${BENCH_SYSTEMS:-${compared[$1]-pagefs ext4}}
    for system in ${list//,/ }; do
        case $system in
        pagefs | ext4 | xfs | btrfs) ;;
        nouring | awake) [[ "$on_any_system${files_together[*]} " == *" $1 "* ]] || continue ;;
        *) [[ $on_any_system == *" $1 "* ]] || continue ;;
        esac
        echo "$system"
    done
}

# attempt WHAT COMMAND…: unless it has failed before. If it ends this script, run.sh knows what did.
attempt() {
    local what="$1, Postgres $PGMAJOR"
    shift
    ! grep -qxF "$what" "$progress/failed" || return 0
    echo "$what" >"$progress/turn"
    "$@"
    rm "$progress/turn"
}

measure() {
    wait_for 60 at_rest
    if test "$system" = awake; then awake "case_$1" awake; else "case_$1" "$system"; fi
}

# take_turn CASE SYSTEM ROUND
take_turn() {
    system=$2
    test -n "${root[$system]-}" && ! grep -qxF "$* $PGMAJOR" "$progress/begun" || return 0
    echo "$* $PGMAJOR" >>"$progress/begun"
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
        ((EPOCHSECONDS - begun > BENCH_HANG)) || continue
        note "bench: no end after $BENCH_HANG s: $(<"$progress/turn")"
        kill -TERM $$
        for id in $(descendants $$); do
            test "$id" = "$BASHPID" || kill -KILL "$id" 2>/dev/null
        done
        return
    done
}

test -e "$progress/start" || touch "$progress/start"
test -z "${PAGEFS_BENCH_NET-}" || ip link set lo up
need_postgres
if test -n "${BENCH_HANG-}"; then
    watch_turns &
    adopt "$!" && disown
fi

wanted=pagefs
for name in "${together[@]}" "${alone[@]}"; do
    ! chosen "$name" || wanted+=" $(systems_of "$name")"
done
for name in pagefs nouring pagefs-defaults served ext4 awake ext4-defaults standbys xfs btrfs; do
    [[ " $wanted " != *[[:space:]]${name}[[:space:]]* ]] || attempt "set-up of $name" set_up "$name"
done
test -n "${root[pagefs]-}" || die 'pagefs does not come up'
note "Postgres $PGMAJOR on ${systems[*]}, $(df --output=source,fstype "$T" | tail -n1)"
remark "FUSE over io_uring: $(pagefs status --json "$T/volume" | jq .uring)."

for ((pass = 1; pass <= rounds; pass++)); do
    for name in "${together[@]}"; do
        chosen "$name" || continue
        if test $pass != 1; then
            [[ $once != *" $name "* ]] || continue
            # The margin is for this case, and for cleaning up.
            if test -n "${BENCH_MINUTES-}" && (($(elapsed) > BENCH_MINUTES * 60 - 40)); then
                remark "Time was up after $BENCH_MINUTES minutes: some cases have fewer rounds."
                break 2
            fi
        fi
        note "[$(elapsed) s] $name, round $pass of $rounds"
        mapfile -t turns < <(systems_of "$name")
        for ((turn = 0; turn < ${#turns[@]}; turn++)); do
            take_turn "$name" "${turns[(turn + pass - 1) % ${#turns[@]}]}" $pass
        done
    done
done
test -z "${root[served]-}" || pageserver_umount # the cases below mount it themselves
for name in "${alone[@]}"; do
    chosen "$name" || continue
    note "[$(elapsed) s] $name"
    take_turn "$name" pagefs 1
done
note "[$(elapsed) s] done"
disown -a # or the shell reports each process that is ended now
