#!/bin/bash
# The case `ha` of run.sh, in a process of its own: the primary's host is killed under TPC-B, again
# and again. It prints measurements, "ROW SYSTEM VALUE".
# shellcheck source-path=SCRIPTDIR/../sh
. "$(dirname "$0")/../sh/lib.sh"
. "$top/tests/sh/quorum.sh"
. "$top/tests/sh/served.sh"
. "$top/tests/sh/hosts.sh"
need_postgres
tap_done=yes
exec {results}>&1 >&2
say() { echo "$1 ${3-pagefs} $(awk "BEGIN { print $2 }")" >&"$results"; } # ROW FORMULA [SYSTEM]

warm=${BENCH_FAILOVERS:-5} others=5 timeout=5s wal_segment_mib=16 client_pause=0.01
usual=(--set archive_mode=off --set shared_buffers=128MB)
pgbench() { in_net core "$PGBIN/pgbench" "$@" "$any" >"$T/pgbench.log" 2>&1; }

# kill_under_load HOST: sets $killed.
kill_under_load() {
    local ids
    pgbench -n -c 4 -T 600 &
    sleep 1
    mapfile -t ids < <(part_of "$1" host)
    killed=$EPOCHREALTIME
    kill -KILL "${ids[@]}" 2>/dev/null
    wait $!
}
# first_commit HOST: sets $committed. Looking often would take the CPUs from what is measured.
first_commit() {
    sleep 1.5
    wait_for 120 has_committed "$1" || hosts_fail 'no commit'
}
has_committed() {
    committed=$(awk "\$2 > $killed && \$3 == \"${net_of[$1]}\" { print \$2; exit }" "$T/acked")
    test -n "$committed"
}

# fail_over warm|cold [OPTION of the agent]
fail_over() {
    local victim=$primary heir=${standbys[0]} detected
    kill_under_load "$victim"
    first_commit "$heir"
    detected=$(awk "\$1 > $killed { print \$1; exit }" "$T/detected")
    say "ha-$1" "$committed - $killed"
    say "ha-$1-detected" "$committed - $detected"
    agent_start "$victim" "${usual[@]}" "${@:2}" && settle
}

hosts_up a b || bail 'no cluster'
agent_start a "${usual[@]}" && settle && pgbench -iqs 5
ask a 'vacuum freeze' && ask a checkpoint
in_net core "$PGBIN/pg_basebackup" -h "${net_of[a]}" -c fast -D "$T/plain"
began=$EPOCHREALTIME
agent_start b "${usual[@]}" && wait_for 60 holds b true
say ha-replica "$EPOCHREALTIME - $began"
settle
tail --pid=$$ -qfn0 "$T"/[ab].log | while read -r line; do
    [[ $line != *'msg="taking over'* ]] || echo "$EPOCHREALTIME"
done >"$T/detected" &
client_start
for ((n = 0; n < warm; n++)); do fail_over warm; done
end_process TERM "${agent[${standbys[0]}]}"
agent_start "${standbys[0]}" "${usual[@]}" --cold && settle
for ((n = 0; n < others; n++)); do fail_over cold --cold; done
client_stop
say ha-failovers "$warm + $others"
say ha-lost "$(missing any)"
end_process TERM "${agent[${standbys[0]}]}" "${agent[$primary]}"

# ---- a server that sleeps ------------------------------------------------------------------------

elsewhere sleeper branch=main
spawn "${mount_in[@]}" pagefs pg on-request -V "$T/sleeper" main -l 5440 --idle 1s "${usual[@]}"
for ((n = 0; n < others; n++)); do
    sleep 3
    began=$EPOCHREALTIME
    in_net core "$PGBIN/psql" -h 127.0.0.1 -p 5440 -Xc 'table pgbench_branches' >"$T/.out" &&
        say ha-wake "$EPOCHREALTIME - $began"
done
end_process TERM $!

# ---- a synchronous standby on the local disk, promoted at the moment of the kill -----------------

plain_start() {
    rm -rf "${T:?}/$1/data" "$T/$1.run"/.s.* && cp -a "$T/plain" "$T/$1/data"
    test "$1" = a || touch "$T/$1/data/standby.signal"
    printf '%s\n' >>"$T/$1/data/postgresql.conf" "$2" "unix_socket_directories = '$T/$1.run'" \
        {full_page_writes,wal_recycle,wal_init_zero}=on archive_mode=off shared_buffers=128MB
    chown -R postgres "$T/$1/data"
    (cd / && in_net "$1" runuser -u postgres -- "$PGBIN/pg_ctl" start -sD "$T/$1/data" \
        -l "$T/$1.run/log" {results}>&-)
}
for ((n = 0; n < others; n++)); do
    plain_start a "synchronous_standby_names = '*'"
    plain_start b "primary_conninfo = 'host=${net_of[a]}'"
    client_start
    kill_under_load a
    ask b 'select pg_promote(false)' >"$T/.out"
    first_commit b
    say ha-warm-detected "$committed - $killed" ext4
    client_stop
    pg_stop "$T/b/data" immediate
done
