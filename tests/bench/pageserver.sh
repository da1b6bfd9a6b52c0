# shellcheck shell=bash
# Branches on mounts that hold no state: their journal goes to three safekeepers, and their pages
# come from a pageserver. Each process is on this machine, but all they tell each other takes a
# network's time (../tools/slowwire.c).

pageserver_alone=(pageserver-reads pageserver-memory pageserver-tpcb pageserver-lag
    pageserver-takeover pageserver-mount ha)

pageserver_delay=${BENCH_PAGESERVER_DELAY:-150} # µs in each direction
pageserver_mib=${BENCH_PAGESERVER_MIB:-512}     # sixteen times the block cache
pageserver_ports=$(free_ports 40)
served_options=$mount_options,cache_dir=$T/served.cache
served_options+=${BENCH_SERVED_OPTIONS:+,$BENCH_SERVED_OPTIONS}

# far PORT: where it is reached through the network
far() { echo $(($1 + 20)); }

# connect_far MICROSECONDS PORT…
connect_far() {
    local delay=$1 port wires=()
    shift
    for port in "$@"; do wires+=("$(far "$port"):$port"); done
    "$PAGEFS_TEST_TOOLS/slowwire" "$delay" "${wires[@]}" >"$T/slowwire.log" 2>&1 &
    adopt "$!"
    wait_for 20 grep -q ready "$T/slowwire.log" || die "no network: $(<"$T/slowwire.log")"
}

# ---- what is measured ----------------------------------------------------------------------------

pageserver_log=$T/served.volume.log

# Three safekeepers, and a network to them and to the pageservers that come.
pageserver_network() {
    local i at=() port=$pageserver_ports
    test -z "${pageserver_safekeepers-}" || return 0
    for i in 1 2 3; do
        pagefs-safekeeper --id "$i" --data-dir "$T/served.sk$i" --listen "127.0.0.1:$((port + i))" \
            --trim </dev/null >>"$T/served.sk$i.log" 2>&1 &
        adopt "$!"
        at+=("127.0.0.1:$(far $((port + i)))")
    done
    connect_far "$pageserver_delay" $((port + 1)) $((port + 2)) $((port + 3)) $((port + 4)) \
        $((port + 5)) $((port + 6)) $((port + 7))
    for i in 1 2 3; do
        wait_for 20 "$PAGEFS_TEST_TOOLS/skreport" "127.0.0.1:$((port + i))" ||
            die "no safekeeper: $(tail -n2 "$T/served.sk$i.log")"
    done
    pageserver_safekeepers=$(IFS=+ && echo "${at[*]}")
}

# One pageserver for all cases; each has files of its own.
pageserver_start() {
    pageserver_network
    test -z "${pageserver_id-}" || return 0
    mkvol "$T/served.volume" || die 'no volume'
    pagefs-pageserver "$T/served.volume" --listen "127.0.0.1:$((pageserver_ports + 5))" \
        -o "safekeepers=$pageserver_safekeepers" </dev/null >>"$pageserver_log" 2>&1 &
    pageserver_id=$!
    adopt "$!"
    wait_for 30 grep -q 'is served at' "$pageserver_log" || die "$(tail -n2 "$pageserver_log")"
}

# pageserver_mount [ADDRESS]
pageserver_mount() {
    mkdir -p "$T/served"
    mount.pagefs "pagefs://${1:-127.0.0.1:$(far $((pageserver_ports + 5)))}" "$T/served" \
        -o "branch=main,$served_options,local=$T/served.local,log=$T/served.log" </dev/null ||
        die "no mount: $(tail -n2 "$T/served.log")"
    adopt "$(sed -n 's/^pid=//p' "$T"/served.local.ro-*/lock)"
}

# The next mount is cold.
pageserver_umount() {
    local id
    id=$(daemon_pid "$(volume_of served)")
    umount "$T/served" && wait_for 60 ended "$id" || die 'it is not unmounted'
    unset "daemon_of[$T/served]"
    rm -rf "$T/served.cache"
}

# pageserver_lag [VOLUME]: journal that was committed, and that the pageserver doesn't have yet.
pageserver_lag() {
    pagefs status --json -V "${1-$T/served.volume}" | jq '[.followed[].lag_bytes] | max'
}
pageserver_has_all() { test "$(pageserver_lag)" = 0; }

# ---- reads ---------------------------------------------------------------------------------------

fill_with_random() {
    test ! -e "$1" || return 0
    fio --name=fill --filename="$1" --size="${pageserver_mib}M" --bs=1M --rw=write \
        --refill_buffers --end_fsync=1 >"$T/fio.log" 2>&1 || die "$(tail -n3 "$T/fio.log")"
}

# read_cold FILE ROW: 8 KiB at random out of what the mount has never read
read_cold() {
    local quantile
    fio --name=cold --filename="$1" --size="${pageserver_mib}M" --bs=8k --rw=randread --direct=1 \
        --runtime="$fio_seconds" --time_based --output-format=json --output="$T/fio.json" \
        >"$T/fio.log" 2>&1 || die "$(tail -n2 "$T/fio.log")"
    for quantile in 50 99; do
        result "$2-p$quantile" \
            "$(jq ".jobs[0].read.clat_ns.percentile.\"$quantile.000000\" / 1e6" "$T/fio.json")"
    done
}

read_from_store() {
    local port=$((pageserver_ports + 8)) s3_gib=4
    need_s3
    connect_far 10000 "${s3_endpoint##*:}"
    export AWS_ENDPOINT_URL_S3=$s3_endpoint
    remote_url=s3://$s3_bucket/cold
    pagefs init -q "$remote_url" || die 'no volume in S3'
    on_machine filler
    fill_with_random "$T/remote/random"
    off_machine
    AWS_ENDPOINT_URL_S3=http://127.0.0.1:$(far "${s3_endpoint##*:}")
    on_machine reader ,nowarm
    read_cold "$T/remote/random" pageserver-read-store
    off_machine
}

case_pageserver-reads() {
    local round start took
    pageserver_start
    pageserver_mount
    fill_with_random "$T/served/random"
    pageserver_umount
    wait_for 60 pageserver_has_all || die 'it does not follow'
    for ((round = 1; round <= rounds; round++)); do
        pageserver_mount
        read_cold "$T/served/random" pageserver-read
        pageserver_umount
    done
    pageserver_mount
    start=$(now_ns)
    cat "$T/served/random" >/dev/null
    took=$(seconds_from "$start")
    result pageserver-read-all "$(awk "BEGIN { print $pageserver_mib / $took }")"
    pageserver_umount
    read_from_store
}

# Pages that the pageserver has in memory, without a network, against the same protocol with
# constants behind it.
case_pageserver-memory() {
    local round inode constants=$((pageserver_ports + 9)) batch calls=$PAGEFS_TEST_TOOLS/pagecalls
    pageserver_start
    pageserver_mount
    head -c 8M /dev/urandom >"$T/served/hot"
    sync "$T/served/hot"
    inode=$(($(stat -c %i "$T/served/hot") & ((1 << 44) - 1))) # the rest is the branch
    pageserver_umount
    wait_for 60 pageserver_has_all || die 'it does not follow'
    "$calls" serve "$constants" >"$T/constants.log" 2>&1 &
    adopt "$!"
    wait_for 20 grep -q ready "$T/constants.log" || die 'no constants'
    for ((round = 1; round <= rounds; round++)); do
        for batch in 1 32; do
            result "pageserver-memory-$batch" "$("$calls" read \
                "127.0.0.1:$((pageserver_ports + 5))" 1 "$inode" 1024 "$batch" "$fio_seconds")"
            result "pageserver-constants-$batch" "$("$calls" read \
                "127.0.0.1:$constants" 1 "$inode" 1024 "$batch" "$fio_seconds")"
        done
    done
}

# ---- Postgres ------------------------------------------------------------------------------------

# pageserver_load DATA: a cluster with pgbench's tables
pageserver_load() {
    test ! -e "$1/PG_VERSION" || return 0
    pg_init "$1" && pg_start "$1" "$quorum_port" full_page_writes=off || die 'no server'
    quorum_load
    pg_stop "$1" || die 'Postgres does not stop'
}

# pageserver_tpcb DATA ROW
pageserver_tpcb() {
    pg_start "$1" "$quorum_port" full_page_writes=off || die 'Postgres does not start'
    quorum_pgbench -c 8 -j 2
    result "$2" "$tps"
    pg_stop "$1" || die 'Postgres does not stop'
}

# Two standbys behind the same network, on ext4.
pageserver_standbys() {
    local round
    test -n "${root[ext4]-}" || { note 'no ext4 here: no standbys' && return; }
    rm -rf "${root[ext4]}/primary"
    quorum_up[standbys]=
    "$PAGEFS_TEST_TOOLS/slowwire" "$pageserver_delay" \
        "$((pageserver_ports + 10)):$PGHOST/.s.PGSQL.$quorum_port" >"$T/slowwire.log" 2>&1 &
    adopt "$!"
    # shellcheck disable=SC2034 # quorum.sh
    quorum_far=$((pageserver_ports + 10))
    for ((round = 1; round <= rounds; round++)); do
        with_quorum standbys quorum_pgbench -c 8 -j 2
        result pageserver-tpcb-standbys "$tps"
    done
}

case_pageserver-tpcb() {
    local round
    pageserver_start
    pageserver_mount
    pageserver_load "$T/served/data"
    pageserver_load "$T/pagefs/beside"
    for ((round = 1; round <= rounds; round++)); do
        pageserver_tpcb "$T/served/data" pageserver-tpcb
        pageserver_tpcb "$T/pagefs/beside" pageserver-tpcb-embedded
    done
    pageserver_umount
    pageserver_standbys
}

# pageserver_grow GIB: the cluster "sizes" gets a table of that size
pageserver_grow() {
    pageserver_mount
    test -e "$T/served/sizes" || pg_init "$T/served/sizes" || die 'initdb failed'
    pg_start "$T/served/sizes" "$quorum_port" full_page_writes=off wal_level=minimal \
        max_wal_senders=0 || die 'Postgres does not start'
    sql "$quorum_port" "create table of_$1 as select repeat(md5(i::text), 60) as x
        from generate_series(1, $1 * 4 * 131072) i" 2>"$T/.err" || die "$(<"$T/.err")"
    pg_stop "$T/served/sizes" || die 'Postgres does not stop'
    pageserver_umount
}

# From `mount` on a machine that has nothing to the first query, for a small and a large database:
# 1 GiB, and then 4 in all, or 10 with BENCH_FULL.
case_pageserver-mount() {
    local sizes=(1 3) gib suffix='' start round
    test -z "${BENCH_FULL-}" || sizes=(1 9)
    pageserver_start
    for gib in "${sizes[@]}"; do
        pageserver_grow "$gib"
        for ((round = 1; round <= rounds; round++)); do
            start=$(now_ns)
            pageserver_mount
            result "pageserver-mount$suffix" "$(seconds_from "$start")"
            pg_start "$T/served/sizes" "$quorum_port" full_page_writes=off || die 'no server'
            sql "$quorum_port" 'select length(x) from of_1 limit 1' >"$T/.said"
            result "pageserver-query$suffix" "$(seconds_from "$start")"
            pg_stop "$T/served/sizes" || die 'Postgres does not stop'
            pageserver_umount
        done
        suffix=-large
    done
}

# ---- for long, and when something dies -----------------------------------------------------------

# Writes as fast as they go, for a minute, or an hour with BENCH_FULL: the journal that the
# pageserver lacks, at most, in the first half of that time and in the second. The volume is in
# object storage and keeps little history, or the disk would soon be full.
case_pageserver-lag() {
    local seconds=60 writer half most lag end server port=$((pageserver_ports + 4))
    test -z "${BENCH_FULL-}" || seconds=3600
    pageserver_network
    mkdir "$T/sustained"
    pagefs init -q "file://$T/sustained" || die 'no volume'
    spawn pagefs-pageserver "file://$T/sustained" --listen "127.0.0.1:$port" \
        -o "local=$T/sustained.local,safekeepers=$pageserver_safekeepers"
    server=$!
    wait_for 60 grep -q 'is served at' "$T/spawn.$server.log" || die 'no pageserver'
    quietly pagefs retention -V "$T/sustained.local" -t 1min || die 'no retention'
    pageserver_mount "127.0.0.1:$(far "$port")"
    fio --name=sustained --filename="$T/served/sustained" --size=1G --bs=8k --rw=randwrite \
        --fsync=64 --rate="${BENCH_PAGESERVER_RATE:-0}m" --time_based --runtime="$seconds" \
        --output-format=json --output="$T/fio.json" >"$T/fio.log" 2>&1 &
    writer=$!
    for half in '' -later; do
        most=0 end=$((SECONDS + seconds / 2))
        while ((SECONDS < end)); do
            lag=$(pageserver_lag "$T/sustained.local")
            most=$((lag > most ? lag : most))
            sleep 1
        done
        result "pageserver-lag$half" $((most >> 20))
    done
    wait "$writer" || die "$(tail -n3 "$T/fio.log")"
    result pageserver-lag-writes "$(jq '.jobs[0].write.bw_bytes / 1048576' "$T/fio.json")"
    result pageserver-lag-memory "$(awk '/^VmHWM/ { print $2 / 1024 }' "/proc/$server/status")"
    pageserver_umount
    end_process KILL "$server"
    rm -rf "$T"/sustained*
}

# pageserver_one_of NAME PORT: a pageserver of the volume that both share
pageserver_one_of() {
    pagefs-pageserver "file://$T/shared" --listen "127.0.0.1:$2" \
        -o "standby,local=$T/shared.$1,safekeepers=$pageserver_safekeepers" \
        </dev/null >>"$T/shared.$1.log" 2>&1 &
    pageserver_pid[$1]=$!
    adopt "$!"
}
pageserver_says() { test "$(grep -c "$2" "$T/shared.$1.log")" -gt "$3"; }

# From the death of the pageserver that has the volume until the other has answered a read, and has
# made a branch.
case_pageserver-takeover() {
    local round start now=a next=b before port=$((pageserver_ports + 6)) reader
    declare -gA pageserver_pid
    pageserver_network
    mkdir "$T/shared"
    pagefs init -q "file://$T/shared" || die 'no volume'
    pageserver_one_of a "$port"
    wait_for 60 pageserver_says a 'is served at' 0 || die "$(tail -n2 "$T/shared.a.log")"
    pageserver_one_of b $((port + 1))
    wait_for 60 pageserver_says b 'standing by while' 0 || die "$(tail -n2 "$T/shared.b.log")"
    pageserver_mount "127.0.0.1:$(far "$port")+127.0.0.1:$(far $((port + 1)))"
    head -c 64M /dev/urandom >"$T/served/file"
    sync "$T/served/file"
    pageserver_umount # what it reads from now on isn't in its memory
    pageserver_mount "127.0.0.1:$(far "$port")+127.0.0.1:$(far $((port + 1)))"
    for ((round = 1; round <= rounds; round++)); do
        before=$(grep -c 'standing by while' "$T/shared.$now.log")
        start=$(now_ns)
        kill -KILL "${pageserver_pid[$now]}"
        (
            dd if="$T/served/file" of=/dev/null bs=8k count=1 skip=$((round * 1000)) iflag=direct \
                status=none
            seconds_from "$start" >"$T/.read"
        ) &
        reader=$!
        mkdir "$T/served/.pagefs/branches/round$round" || die 'no branch'
        result pageserver-takeover-branch "$(seconds_from "$start")"
        wait "$reader"
        result pageserver-takeover-read "$(<"$T/.read")"
        pageserver_one_of "$now" "$(test $now = a && echo "$port" || echo $((port + 1)))"
        wait_for 60 pageserver_says "$now" 'standing by while' "$before" || die 'it does not return'
        before=$now now=$next next=$before
    done
    pageserver_umount
}

case_ha() {
    local row system value
    "$here/failovers.sh" | while read -r row system value; do result "$row" "$value"; done ||
        die 'the fail-overs have failed'
}
