# shellcheck shell=bash
# TPC-B for minutes, on a database twice as large as its memory, with checkpoints and autovacuum.

sustained_scale=${BENCH_SUSTAINED_SCALE:-200}

# pgbench's own filler is blank, and would compress to nothing.
fill_large() {
    pgbench -q -i -s "$sustained_scale" -I dt
    query "INSERT INTO pgbench_branches SELECT generate_series(1, $sustained_scale), 0;
        INSERT INTO pgbench_tellers SELECT i, (i + 9) / 10, 0
            FROM generate_series(1, $sustained_scale * 10) i;
        INSERT INTO pgbench_accounts SELECT i, (i + 99999) / 100000, 0, md5(i::text)
            FROM generate_series(1, $sustained_scale * 100000) i"
    pgbench -q -i -s "$sustained_scale" -I vp
}

# limit_memory MIB: makes the cgroup $small; processes go back to $roomy.
limit_memory() {
    local top
    if top=$(findmnt -nfo TARGET -t cgroup -O memory); then
        roomy=$top$(sed -n 's/^[0-9]*:memory://p' /proc/self/cgroup) small=$roomy/pagefs-bench-$$
        mkdir "$small" && echo "$1M" >"$small/memory.limit_in_bytes"
    else
        top=$(findmnt -nfo TARGET -t cgroup2) || return
        roomy=$top$(sed -n 's/^0:://p' /proc/self/cgroup) small=$top/pagefs-bench-$$
        mkdir "$small" && echo "$1M" >"$small/memory.max"
    fi
}
lift_limit() {
    local id
    test -e "$small" || return 0
    for id in $(<"$small/cgroup.procs"); do echo "$id" 2>/dev/null >"$roomy/cgroup.procs"; done
    rmdir "$small"
}

case_sustained() {
    local sectors each
    [[ $system = @(pagefs|ext4|btrfs) ]] || return 0
    cluster=${root[$system]}/large
    copy_cluster large "$cluster"
    limit_memory $((sustained_scale * 768 / 100)) || die 'that takes a cgroup that limits memory'
    at_end+=(lift_limit)
    if test "$system" = pagefs; then
        quietly pagefs gc -V "$T/volume"
        daemon_pid "$T/volume" >"$small/cgroup.procs"
    fi
    # Pages that are cached already wouldn't count against the limit.
    sync
    find "$cluster" "$T/volume" -type f -size +1M \
        -exec dd 'if={}' iflag=nocache count=0 status=none ';'
    echo "$BASHPID" >"$small/cgroup.procs"
    pg_start "$cluster" $port "shared_buffers=$((sustained_scale * 192 / 100))MB" autovacuum=on \
        checkpoint_timeout=60s max_wal_size=4GB || die 'Postgres does not start'
    sectors=$(device_sectors)
    pgbench -n -c 8 -j 2 -T "${BENCH_SUSTAINED_SECONDS:-170}" -P 10
    result sustained "$(pgbench_tps)"
    result sustained-bytes $((($(device_sectors) - sectors) * 512 /
        $(awk '/actually processed/ { print $NF + 0 }' "$T/pgbench.log")))
    while read -r each; do
        result sustained-course "$each"
    done < <(awk '/^progress/ { print $4 }' "$T/pgbench.log")
    pg_stop "$cluster" immediate
    lift_limit
    rm -rf "$cluster"
}
