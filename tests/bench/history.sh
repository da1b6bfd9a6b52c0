# shellcheck shell=bash
# What history costs and gives. pagefs is mounted as a whole volume here, $hist; the others do what
# a user of theirs would do instead:
#
#   a copy to work on   pagefs: mkdir branches/x, while clients write
#                       btrfs: a subvolume snapshot, while clients write
#                       xfs: cp --reflink, ext4: cp, both with the server stopped, as they must be
#                       ext4, one more row: CREATE DATABASE … TEMPLATE, without other sessions
#   a point in the past pagefs: a branch of @time; ext4: base backup and archived WAL, replayed

history_together=(branch history-space restore)
history_alone=(branch-load branch-reads)

hist=$T/hist
hist_gib=${BENCH_HISTORY_GIB:-1}
hist_port=54340
hist_transactions=${BENCH_HISTORY_TRANSACTIONS:-100000}

# history_root SYSTEM: where its cluster lies; pagefs gets the mount, btrfs a subvolume.
history_root() {
    case $1 in
    pagefs)
        if ! mountpoint -q "$hist"; then
            mkvol "$T/hist.volume" || die "no volume"
            mount_vol "$T/hist.volume" "$hist" -o "$mount_options" || die "no mount"
        fi
        echo "$hist/branches/main"
        ;;
    btrfs)
        test -e "${root[btrfs]}/history" ||
            btrfs -q subvolume create "${root[btrfs]}/history" >&2 || die "no subvolume"
        echo "${root[btrfs]}/history"
        ;;
    *)
        mkdir -p "${root[$1]}/history"
        echo "${root[$1]}/history"
        ;;
    esac
}

# hist_start DIR PORT SYSTEM [SETTING…]
hist_start() {
    local dir=$1 at=$2 settings=()
    test "$3" = pagefs || settings=(full_page_writes=on wal_recycle=on wal_init_zero=on)
    shift 3
    pg_start "$dir" "$at" "${settings[@]}" "$@" >&2 || die "Postgres does not start on $dir"
}

# hist_transact N: of each of four clients
hist_transact() {
    hist_pgbench $hist_port -n -c 4 -j 2 -t "$1" postgres >"$T/pgbench.log" 2>&1 ||
        die "$(tail -n3 "$T/pgbench.log")"
}

hist_pgbench() { as_postgres env PGHOST="$PGHOST" "$PGBIN/pgbench" -p "$@"; }

declare -A hist_loaded
# hist_database SYSTEM: a stopped cluster with hist_gib of pgbench's tables
hist_database() {
    local data
    data=$(history_root "$1")/cluster
    test -z "${hist_loaded[$1]-}" || return 0
    pg_init "$data" || die "initdb failed on $data"
    hist_start "$data" $hist_port "$1"
    hist_pgbench $hist_port -q -i -s $((hist_gib * 68)) postgres >"$T/pgbench.log" 2>&1 ||
        die "$(tail -n3 "$T/pgbench.log")"
    pg_stop "$data" || die "Postgres does not stop on $data"
    hist_loaded[$1]=yes
}

# first_query DIR SYSTEM START: Postgres on a copy, as after a power cut; says how long since START
first_query() {
    hist_start "$1" $((hist_port + 1)) "$2"
    sql $((hist_port + 1)) 'SELECT abalance FROM pgbench_accounts WHERE aid = 4711' postgres \
        >/dev/null || die "no answer from $1"
    awk "BEGIN { print ($(now_ns) - $3) / 1e9 }"
    pg_stop "$1" immediate >&2
}

# ---- a copy to work on -------------------------------------------------------------------------

# times N COMMAND…: makes $T/times, milliseconds of each; {} is its number
times() {
    local n=$1 i start
    shift
    : >"$T/times"
    for ((i = 1; i <= n; i++)); do
        start=$(now_ns)
        "${@//\{\}/$i}" || die "failed: $*"
        awk "BEGIN { print ($(now_ns) - $start) / 1e6 }" >>"$T/times"
    done
}

# Without the start of a process in each: that is not what is measured.
mkdir_times() {
    python3 - "$1" "$2" >"$T/times" <<'END'
import os, sys, time
for i in range(int(sys.argv[2])):
    start = time.monotonic_ns()
    os.mkdir(f"{sys.argv[1]}/b{i}")
    print((time.monotonic_ns() - start) / 1e6)
    time.sleep(0.02)
END
}

case_branch() {
    local system=$1 top data copy start load
    hist_database "$system"
    top=$(history_root "$system")
    data=$top/cluster
    copy=${root[$system]}/history.copy
    case $system in
    pagefs | btrfs)
        hist_start "$data" $hist_port "$system"
        hist_pgbench $hist_port -n -c 4 -j 2 -T 600 postgres >"$T/load.log" 2>&1 &
        load=$!
        sleep 2
        ;;
    esac
    case $system in
    pagefs)
        mkdir_times "$hist/branches" 100
        start=$(now_ns)
        mkdir "$hist/branches/query"
        copy=$hist/branches/query
        ;;
    btrfs)
        times 20 btrfs -q subvolume snapshot "$top" "$copy.{}"
        start=$(now_ns)
        btrfs -q subvolume snapshot "$top" "$copy"
        ;;
    xfs)
        times 3 cp -a --reflink=always "$top" "$copy.{}"
        start=$(now_ns)
        cp -a --reflink=always "$top" "$copy"
        ;;
    *) start=$(now_ns) && times 1 cp -a "$top" "$copy" ;;
    esac
    result branch-p50 "$(quantile 0.5 <"$T/times")"
    result branch-p99 "$(quantile 0.99 <"$T/times")"
    rm -f "$copy/cluster/postmaster.pid"
    result branch-query "$(first_query "$copy/cluster" "$system" "$start")"
    test "$system" != pagefs || checkpointed_query
    if test -n "${load-}"; then
        kill "$load"
        wait "$load" 2>/dev/null
        pg_stop "$data" || die "Postgres does not stop on $data"
    fi
    test "$system" != ext4 || template_copy "$data"
    case $system in
    pagefs) rmdir "$hist"/branches/b* "$hist/branches/query" ;;
    btrfs) btrfs -q subvolume delete "$copy" "$copy".* >/dev/null ;;
    *) rm -rf "$copy" "$copy".* ;;
    esac
}

# As users are told to do it.
checkpointed_query() {
    local start made
    start=$(now_ns)
    pagefs -V "$hist" branch create brisk --checkpoint >&2 && made=$(now_ns) &&
        pagefs -V "$hist" pg start brisk -p $((hist_port + 1)) >&2 &&
        sql $((hist_port + 1)) 'SELECT abalance FROM pgbench_accounts WHERE aid = 4711' >&2 ||
        die 'no answer from the branch'
    result branch-query-checkpointed "$(awk "BEGIN { print ($(now_ns) - $made) / 1e9 }")"
    result branch-checkpoint "$(awk "BEGIN { print ($made - $start) / 1e9 }")"
    pagefs -V "$hist" pg stop brisk -m immediate >&2
}

template_copy() {
    local start
    hist_start "$1" $hist_port ext4
    start=$(now_ns)
    sql $hist_port 'CREATE DATABASE copy TEMPLATE postgres' template1 || die "no copy"
    result branch-template "$(awk "BEGIN { print ($(now_ns) - $start) / 1e6 }")"
    sql $hist_port 'DROP DATABASE copy' template1
    pg_stop "$1"
}

# ---- space -------------------------------------------------------------------------------------

# mib_of_million BYTES: for so many transactions, in MiB for a million of them
mib_of_million() { awk "BEGIN { print $1 * 1000000 / $hist_transactions / 1048576 }"; }

used_bytes() { du -s --block-size=1 "$@" | awk '{ n += $1 } END { printf "%.0f\n", n }'; }

# Bytes for a million transactions with all history kept: what the volume grows by, against the WAL
# that must be archived (as it is, and compressed as backup tools do it).
case_history-space() {
    local system=$1 data before after archive=$T/archive.$1
    case $system in pagefs | ext4) ;; *) return ;; esac
    hist_database "$system"
    data=$(history_root "$system")/cluster
    if test "$system" = pagefs; then
        pagefs gc -V "$T/hist.volume" >/dev/null || die "gc failed"
        before=$(used_bytes "$T/hist.volume")
        hist_start "$data" $hist_port pagefs
    else
        mkdir -p "$archive" && chown postgres "$archive"
        hist_start "$data" $hist_port ext4 archive_mode=on "'archive_command=cp %p $archive/%f'"
    fi
    hist_transact $((hist_transactions / 4))
    sql $hist_port 'CHECKPOINT' postgres
    test "$system" = pagefs || sql $hist_port 'SELECT pg_switch_wal()' postgres >/dev/null
    pg_stop "$data" || die "Postgres does not stop on $data"
    if test "$system" = pagefs; then
        pagefs gc -V "$T/hist.volume" >/dev/null || die "gc failed"
        after=$(used_bytes "$T/hist.volume")
        result history-space "$(mib_of_million $((after - before)))"
        return
    fi
    result history-space "$(mib_of_million "$(used_bytes "$archive")")"
    zstd -q -3 --rm "$archive"/* || die "zstd failed"
    result history-space-zstd "$(mib_of_million "$(used_bytes "$archive")")"
    rm -rf "$archive"
}

# ---- back in time ------------------------------------------------------------------------------

# to_point ROW TIME: a branch of then, and its server's first answer
to_point() {
    local start
    start=$(now_ns)
    pagefs branch create -V "$T/hist.volume" past --from "main@$2" >/dev/null || die "no branch"
    result "$1" "$(first_query "$hist/branches/past/cluster" pagefs "$start")"
    rmdir "$hist/branches/past"
}

# to_point_by_wal ROW TIME: the base backup, and the archive replayed up to then
to_point_by_wal() {
    local start restored=${root[ext4]}/restored
    start=$(now_ns)
    cp -a "$base" "$restored" && chmod 700 "$restored"
    as_postgres touch "$restored/recovery.signal"
    printf '%s\n' "restore_command = 'cp $archive/%f %p'" "recovery_target_time = '${2/Z/+00}'" \
        "recovery_target_action = promote" >>"$restored/postgresql.conf"
    result "$1" "$(first_query "$restored" ext4 "$start")"
    rm -rf "$restored"
}

# What Postgres alone takes for the state at TIME: its files on ext4, all in memory.
own_recovery() {
    local system=ext4 start copy=${root[ext4]}/copy
    pagefs branch create -V "$T/hist.volume" past --from "main@$1" >/dev/null || die "no branch"
    cp -a "$hist/branches/past/cluster" "$copy" || die "no copy"
    rmdir "$hist/branches/past"
    find "$copy" -type f -exec cat {} + >/dev/null
    start=$(now_ns)
    result restore-own "$(first_query "$copy" ext4 "$start")"
    rm -rf "$copy"
}

case_restore() {
    local system=$1 data far near archive=$T/archive base=${root[ext4]}/base
    case $system in pagefs | ext4) ;; *) return ;; esac
    hist_database "$system"
    data=$(history_root "$system")/cluster
    if test "$system" = ext4; then
        mkdir -p "$archive" "$base" && chown postgres "$archive" "$base"
        hist_start "$data" $hist_port ext4 archive_mode=on "'archive_command=cp %p $archive/%f'"
        as_postgres "$PGBIN/pg_basebackup" -h "$PGHOST" -p $hist_port -D "$base" -X none -c fast \
            >"$T/basebackup.log" 2>&1 || die "$(tail -n3 "$T/basebackup.log")"
    else
        hist_start "$data" $hist_port pagefs
    fi
    hist_transact $((hist_transactions / 4))
    far=$(date -u +%Y-%m-%dT%H:%M:%S.%3NZ)
    sleep 1
    sql $hist_port 'CHECKPOINT' postgres
    hist_transact 500
    near=$(date -u +%Y-%m-%dT%H:%M:%S.%3NZ)
    sleep 1
    hist_transact 500
    test "$system" = pagefs || sql $hist_port 'SELECT pg_switch_wal()' postgres >/dev/null
    pg_stop "$data" || die "Postgres does not stop on $data"
    if test "$system" = pagefs; then
        to_point restore "$near"
        to_point restore-far "$far"
        own_recovery "$far"
        return
    fi
    to_point_by_wal restore "$near"
    to_point_by_wal restore-far "$far"
    rm -rf "$archive" "$base"
}

# ---- what branches cost the others -------------------------------------------------------------

hist_tps() { awk '/^tps/ { print $3 }' "$T/pgbench.log"; }

# TPC-B with 8 clients, alone and while a branch is made every second.
case_branch-load() {
    local data round maker
    hist_database pagefs
    data=$(history_root pagefs)/cluster
    hist_start "$data" $hist_port pagefs
    for ((round = 0; round < rounds; round++)); do
        hist_pgbench $hist_port -n -c 8 -j 2 -T "$seconds" postgres >"$T/pgbench.log" 2>&1
        result branch-load-none "$(hist_tps)"
        (for ((i = 0; ; i++)); do mkdir "$hist/branches/load$round.$i" && sleep 1; done) &
        maker=$!
        hist_pgbench $hist_port -n -c 8 -j 2 -T "$seconds" postgres >"$T/pgbench.log" 2>&1
        kill "$maker" && wait "$maker" 2>/dev/null
        result branch-load "$(hist_tps)"
        rmdir "$hist"/branches/load*
    done
    pg_stop "$data"
}

# reads_after_mount ROW: past the kernel's cache
reads_after_mount() {
    local data
    data=$(history_root pagefs)/cluster
    umount_vol "$hist" && mount_vol "$T/hist.volume" "$hist" -o "$mount_options" || die "no mount"
    hist_start "$data" $hist_port pagefs
    hist_pgbench $hist_port -S -n -c 8 -j 2 -T "$seconds" postgres >"$T/pgbench.log" 2>&1
    result "$1" "$(hist_tps)"
    pg_stop "$data"
}

# Reads at the head with 0, 10 and 100 branches and all the history there is, then without.
case_branch-reads() {
    local n have=0
    hist_database pagefs
    for n in 0 10 100; do
        for ((; have < n; have++)); do mkdir "$hist/branches/reads$have"; done
        reads_after_mount "branch-reads-$n"
    done
    rmdir "$hist"/branches/reads*
    pagefs retention -t 0 -V "$T/hist.volume" >/dev/null || die "no retention"
    pagefs gc -V "$T/hist.volume" >/dev/null || die "gc failed"
    reads_after_mount branch-reads-collected
    pagefs retention -t 7d -V "$T/hist.volume" >/dev/null || die "no retention"
}
