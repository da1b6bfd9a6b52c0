# shellcheck shell=bash
# The load of sustained.sh on several systems that alternate each second, for differences that are
# smaller than the machine's drift. This sets them up, and alternate.py measures.
#
# A contender is written [other-]SYSTEM[+SETTING…], such as pagefs+commit_delay=500 or other-served.
# It has its own files and processes, in two cgroups: one with little memory for Postgres, its
# clients and its mount, and one for what stands for other machines.

# ---- what contenders are copied from -------------------------------------------------------------

fill_ext4_template() {
    system=ext4 copy_cluster large "$1"
    pg_start "$1" "$port" fsync=off || die 'Postgres does not start'
    scale=$sustained_scale stock_wal
    pg_stop "$1" || die 'Postgres does not stop'
}

fill_pagefs_template() {
    mkvol "$1" && mount_vol "$1" "$T/filling" -o branch=main || die 'no volume'
    system=pagefs copy_cluster large "$T/filling/cluster"
    quietly pagefs gc -V "$1" && umount_system filling || die 'the volume does not settle'
}

# copy_template ext4|pagefs DIR: each build fills its own volume, since formats and settings differ.
copy_template() {
    local kept=${BENCH_KEEP:-$T}/$1-$PGMAJOR-$sustained_scale
    test "$1" = ext4 || kept+=-$(cat "$programs"/{,mount.}pagefs | md5sum | cut -c-12)
    if test ! -e "$kept"; then
        make_large
        BENCH_SETTINGS='' "fill_$1_template" "$T/template"
        keep "$T/template" "$kept"
        note "    [$(elapsed) s] $kept is filled"
    fi
    cp -aT --sparse=never "$kept/" "$2" && sync -f "$2" || die "no copy in $2"
    uncache "$2" # cached pages wouldn't count against the limit
}

# ---- the systems ---------------------------------------------------------------------------------

# Each of these leaves a stopped cluster in $dir/m/cluster, and this shell in the cgroup $near.

prepare_ext4() {
    disk_is_ext4 || die 'BENCH_DIR must be on ext4'
    copy_template ext4 "$dir/m/cluster"
    enter "$near"
}

prepare_pagefs() {
    copy_template pagefs "$dir/volume"
    enter "$near"
    mount_vol "$dir/volume" "$dir/m" -o "branch=main,$mount_options" || die 'no mount'
}

prepare_standbys() {
    local i
    for i in 1 2; do copy_template ext4 "$dir/standby$i"; done
    prepare_ext4
    echo "synchronous_standby_names = 'ANY 1 (*)'" >>"$dir/m/cluster/postgresql.conf"
    enter "$remote"
    spawn "$PAGEFS_TEST_TOOLS/slowwire" "$pageserver_delay" "$(far "$port"):$PGHOST/.s.PGSQL.$port"
    for i in 1 2; do
        touch "$dir/standby$i/standby.signal"
        echo "primary_conninfo = 'host=127.0.0.1 port=$(far "$port")'" \
            >>"$dir/standby$i/postgresql.conf"
        pg_start "$dir/standby$i" $((port + i)) "${settings[@]}" wal_retrieve_retry_interval=200 ||
            die 'no standby'
    done
    enter "$near"
}

prepare_served() {
    local i keepers='' given=branch=main,$served_options
    copy_template pagefs "$dir/volume"
    enter "$remote"
    for i in 1 2 3; do
        spawn pagefs-safekeeper --id "$i" --data-dir "$dir/sk$i" --trim \
            --listen "127.0.0.1:$((port + i))"
        wait_for 20 "$PAGEFS_TEST_TOOLS/skreport" "127.0.0.1:$((port + i))" || die 'no safekeeper'
        keepers+=+127.0.0.1:$(far $((port + i)))
    done
    connect_far "$pageserver_delay" $((port + 1)) $((port + 2)) $((port + 3)) $((port + 4))
    spawn pagefs-pageserver "$dir/volume" --listen "127.0.0.1:$((port + 4))" \
        -o "safekeepers=${keepers#+}"
    wait_for 120 grep -q 'is served at' "$T/spawn.$!.log" || die "$(tail -n2 "$T/spawn.$!.log")"
    enter "$near"
    mount.pagefs "pagefs://127.0.0.1:$(far $((port + 4)))" "$dir/m" </dev/null \
        -o "$given,cache_dir=$dir/cache,local=$dir/local,log=$dir/log" || die 'no mount'
    daemon_of["$dir/m"]=$(daemon_pid "$dir"/local.ro-*)
    adopt "${daemon_of[$dir/m]}"
    # A machine that has run the database for a while has it on its disk.
    cat "$dir"/m/cluster/base/*/* >/dev/null
    sync -f "$dir"
}

# ---- the case ------------------------------------------------------------------------------------

# Fills the memory and makes the buffers dirty, as half a minute of TPC-B would. This comes last,
# since some machines drop cached pages that are idle.
warm_up() {
    local port id ids=()
    echo "UPDATE pgbench_accounts SET abalance = abalance + 1 WHERE aid = ANY (ARRAY(
        SELECT (random() * $sustained_scale * 25000)::int * 4 + :client_id
        FROM generate_series(1, 100)))" >"$T/warm.sql"
    while IFS=$'\t' read -r _ port _; do
        spawn "$PGBIN/pgbench" -p "$port" -n -c 4 -t "$sustained_scale" -f "$T/warm.sql"
        ids+=("$!")
    done <"$T/contenders"
    for id in "${ids[@]}"; do wait "$id" || die "$(tail -n3 "$T/spawn.$id.log")"; done
    sync -f "$T"
    note "    [$(elapsed) s] all are warm"
}

# start_contender NAME: adds it to $T/contenders
start_contender() {
    local dir=$T/contender.$1 programs=$PAGEFS_BIN parts more port near remote settings
    local mount_options=$mount_options each
    IFS=+ read -ra parts <<<"${1#other-}"
    [[ $1 != other-* ]] || programs=${BENCH_OTHER:?must be the bin directory of another build}
    local PATH=$programs:$PATH
    # The clock also runs during the turns of the others.
    settings=("shared_buffers=$((sustained_scale * 192 / 100))MB" autovacuum=on max_wal_size=4GB
        {checkpoint_timeout,autovacuum_naptime}"=${#contenders[@]}min"
        "unix_socket_directories=$PGHOST")
    read -ra more <<<"${BENCH_SETTINGS-} ${parts[*]:1}"
    for each in "${more[@]}"; do
        if [[ $each = mount.* ]]; then mount_options+=,${each#mount.}; else settings+=("$each"); fi
    done

    port=$(free_ports 25)
    mkdir -p "$dir/m"
    limit_memory $((1 << 30)) "$1.remote" && remote=$small &&
        limit_memory "$sustained_mib" "$1" && near=$small ||
        die 'that takes a cgroup that limits memory'
    at_end+=("small=$near lift_limit" "small=$remote lift_limit")
    "prepare_${parts[0]}" || die "$1 can't be set up"
    pg_start "$dir/m/cluster" "$port" "${settings[@]}" || die 'Postgres does not start'
    test "${parts[0]}" != standbys || wait_for 60 standbys_stream || die 'no standby follows'
    enter "$roomy"
    printf '%s\t' "$1" "$port" "$dir" "$near" "$remote" >>"$T/contenders"
    echo "$programs" >>"$T/contenders"
    note "    [$(elapsed) s] $1 is ready"
}

# stop_contender NAME CGROUP CGROUP: nothing needs to be saved.
stop_contender() {
    local dir=$T/contender.$1 file ids
    for file in "$dir"/{m/cluster,standby?}/postmaster.pid; do
        test ! -e "$file" || pg_stop "${file%/*}" immediate
    done
    mapfile -t ids < <(cat {"$2","$3"}/cgroup.procs)
    end_process KILL "${ids[@]}" 2>/dev/null
    test -z "${daemon_of[$dir/m]-}" || umount -cil "$dir/m"
    rm -rf "$dir"
}

case_alternating() {
    local contenders name near remote
    IFS=, read -ra contenders <<<"${BENCH_CONTENDERS:-pagefs,ext4}"
    for name in "${contenders[@]}"; do start_contender "$name"; done
    warm_up
    python3 -B "$here/alternate.py" "$T/contenders" "${BENCH_TURNS:-8:60,1:20}" "$PGBIN" \
        "$PGMAJOR" >>"$progress/tables" || die 'the turns have failed'
    note "    [$(elapsed) s] the turns are over"
    while IFS=$'\t' read -r name _ _ near remote _; do
        stop_contender "$name" "$near" "$remote" </dev/null
    done <"$T/contenders"
    remark "alternating: scale $sustained_scale in $sustained_mib MiB, and a checkpoint in 60 \
turns. Between its turns a system is stopped, but the kernel goes on writing its dirty pages."
}
