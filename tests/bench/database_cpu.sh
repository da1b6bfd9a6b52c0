#!/bin/bash
# The CPU time of `pagefs db` on an idle parent, in milliseconds. It counts all processes: the
# command, the gateway, the mount and the servers. Run it as root:
#
#     tests/bench/database_cpu.sh PROGRAMS [OTHER_PROGRAMS…]
#
# Each argument is a directory such as build/gcc-release/bin. The figures are medians of
# BENCH_ROUNDS rounds (5). PGBIN chooses the Postgres.

if test -z "${PAGEFS_NAMESPACE-}"; then
    PAGEFS_BIN=$(realpath -e "${1:?which programs?}") || exit
    PAGEFS_NAMESPACE=yes PAGEFS_BIN=$PAGEFS_BIN exec unshare -m --propagation private "$0" "$@"
fi
. "$(dirname "$0")/../sh/lib.sh"
. "$top/tests/sh/gateway_lib.sh"
. "$top/tests/sh/gateway_db_lib.sh"
tap_done=yes # what is printed here isn't TAP
rounds=${BENCH_ROUNDS:-5}

# A control group also counts the processes that have ended, and those that have left their parent.
outer_group=$(findmnt -nft cgroup2 -o TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)
group=$outer_group/pagefs-bench.$$
mkdir "$group" && echo $$ >"$group/cgroup.procs" || bail 'needs a control group of version 2'
at_end+=("echo $$ >'$outer_group/cgroup.procs'; succeeds_within 10 rmdir '$group' 2>/dev/null")

# measure ROW COMMAND…
measure() {
    local before after
    read -r _ before <"$group/cpu.stat"
    quietly "${@:2}" || bail "$1 has failed"
    read -r _ after <"$group/cpu.stat"
    echo $(((after - before) / 1000)) >>"$T/row.$1"
}

median() { sort -n "$T/row.$1" | sed -n "$(((rounds + 1) / 2))p"; }

one_round() {
    measure create pagefs db create one
    measure reset pagefs db reset one
    measure delete pagefs db delete one
    measure run pagefs db run -- true
    measure shared pagefs db create one --max-age 1h
    quietly pagefs db delete one
}

measure_programs() {
    local PATH=$1:$PATH round
    mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
    make_shop 'autovacuum = off' </dev/null
    quietly "$PGBIN/pgbench" -p "$port" -i shop && sql "$port" checkpoint || bail 'no tables'
    gateway_start --volume "shop=$m" --rate 10000 || bail 'no gateway'
    quietly pagefs db run --max-age 1h -- true || bail 'no template'
    for ((round = 0; round < rounds; round++)); do one_round; done
    printf '%6s %6s %6s %6s %17s  %s\n' "$(median create)" "$(median reset)" "$(median delete)" \
        "$(median run)" "$(median shared)" "$1"
    gateway_stop && pg_stop "$data" && umount_vol "$m" || bail 'it does not end'
    rm -r "$T/shop" "$T/gateway" "$T"/row.*
}

printf '%6s %6s %6s %6s %17s\n' create reset delete run 'create --max-age'
for programs; do measure_programs "$(realpath "$programs")"; done
