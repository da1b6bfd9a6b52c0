# shellcheck shell=bash
# Branches on mounts that hold no state: their journal goes to three safekeepers, and their pages
# come from a pageserver. Each process is on this machine, but all they tell each other takes a
# network's time (../tools/slowwire.c).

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

pageserver_has_all() {
    pagefs status --json -V "$T/served.volume" |
        jq -e '[.followed[].lag_bytes] | max == 0' >/dev/null
}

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
    start_store
    connect_far 10000 "${s3_endpoint##*:}"
    remote_url=s3://$s3_bucket/cold
    pagefs init -q "$remote_url" || die 'no volume in S3'
    on_machine filler
    fill_with_random "$T/remote/random"
    wait_for 600 remote_is_sent || die 'the store is too slow'
    off_machine
    AWS_ENDPOINT_URL_S3=http://127.0.0.1:$(far "${s3_endpoint##*:}") on_machine reader ,nowarm
    system=store read_cold "$T/remote/random" cold-read
    off_machine
}

case_pageserver-reads() {
    local round
    pageserver_start
    pageserver_mount
    fill_with_random "$T/served/random"
    pageserver_umount
    wait_for 60 pageserver_has_all || die 'it does not follow'
    for ((round = 1; round <= rounds; round++)); do
        pageserver_mount
        system=served read_cold "$T/served/random" cold-read
        pageserver_umount
    done
    read_from_store
}

# ---- a machine that has nothing ------------------------------------------------------------------

# From `mount` to the first query.
case_pageserver-mount() {
    local system=served round start
    pageserver_start
    pageserver_mount
    test -e "$T/served/tpcb" || copy_cluster tpcb "$T/served/tpcb"
    pageserver_umount
    for ((round = 1; round <= rounds; round++)); do
        start=$(now_ns)
        pageserver_mount
        pg_start "$T/served/tpcb" $port || die 'Postgres does not start'
        query 'SELECT abalance FROM pgbench_accounts WHERE aid = 1' >/dev/null
        result first-query "$(seconds_from "$start")"
        pg_stop "$T/served/tpcb" || die 'Postgres does not stop'
        pageserver_umount
    done
}

# ---- when something dies -------------------------------------------------------------------------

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
    end_process KILL "${pageserver_pid[@]}"
}

case_ha() {
    local row system value
    "$here/failovers.sh" | while read -r row system value; do result "$row" "$value"; done ||
        die 'the fail-overs have failed'
}
