# shellcheck shell=bash
# Volumes whose home is object storage, against the same in a directory, against a base backup
# that is fetched from the same store, against the store's own speed, and against s3backer with ext4
# on it where that is installed. The store is Ceph's gateway on this machine (../sh/radosgw.sh) or
# another by environment; it takes CPU from all that is measured.

remote_alone=(remote-tpcb remote)

# shellcheck source=../sh/radosgw.sh
. "$here/../sh/radosgw.sh"

remote_port=$(free_ports 5)

# on_machine NAME [OPTIONS]: mounts the S3 volume as a machine that has what is in $T/NAME
on_machine() {
    mkdir -p "$T/remote"
    mount.pagefs "$remote_url" "$T/remote" \
        -o "branch=main,local=$T/$1,cache_dir=$T/$1.cache,log=$T/remote.log${2-}" \
        </dev/null 2>>"$T/remote.log" || die "no mount: $(tail -n2 "$T/remote.log")"
    remote_machine=$1
    adopt "$(daemon_pid "$T/$1")"
}
off_machine() {
    local id
    id=$(daemon_pid "$T/$remote_machine")
    umount "$T/remote" && wait_for 120 ended "$id" || die 'it is not unmounted'
}
forget_machine() { rm -rf "${T:?}/$1" "$T/$1.cache"; }

remote_pgbench() {
    as_postgres env PGHOST="$PGHOST" "$PGBIN/pgbench" -p "$remote_port" "$@" postgres \
        >"$T/pgbench.log" 2>&1 || die "$(tail -n3 "$T/pgbench.log")"
    tps=$(awk '/^tps/ { print $3 }' "$T/pgbench.log")
}
remote_start() {
    pg_start "$1" "$remote_port" full_page_writes=off || die 'Postgres does not start'
}
home() { pagefs status --json "$T/$remote_machine" | jq ".home.$1"; }

remote_is_sent() { test "$(home lag_bytes)" = 0; }

# The same load in a directory and in the store, in turns, when what was loaded has been sent; and
# what is sent for it.
remote_tpcb() {
    local pages round where
    on_machine one
    for where in "$T/pagefs/beside" "$T/remote/data"; do
        pg_init "$where" || die 'initdb failed'
        remote_start "$where"
        remote_pgbench -q -i -s "$remote_scale"
        remote_pgbench -T "$seconds" -c 8 -j 2
        pg_stop "$where"
    done
    wait_for 600 remote_is_sent || die 'the store is too slow'
    for ((round = 1; round <= rounds; round++)); do
        remote_start "$T/pagefs/beside"
        warm "$remote_port"
        remote_pgbench -T "$seconds" -c 8 -j 2
        result remote-tpcb-directory "$tps"
        pg_stop "$T/pagefs/beside"
        remote_start "$T/remote/data"
        warm "$remote_port"
        remote_pgbench -T "$seconds" -c 8 -j 2
        result remote-tpcb "$tps"
        pg_stop "$T/remote/data"
    done
    rm -rf "$T/pagefs/beside"
    pagefs snapshot create -V "$T/one" before >>"$T/remote.log" || die 'no snapshot'
    off_machine
    : >"$T/remote.log"
    on_machine one
    remote_start "$T/remote/data"
    remote_pgbench -T $((4 * seconds)) -c 8 -j 2
    pg_stop "$T/remote/data"
    pages=$(pagefs diff -V "$T/one" --json before main | jq .stat.pages) || die 'no diff'
    off_machine
    # "... has all that was written: N bytes of layers and M of journal were sent"
    result remote-upload "$(awk -F 'written: ' "/has all that was written/ {
        split(\$2, n, \" \"); print (n[1] + n[6]) / $pages / 8192 }" "$T/remote.log")"
}

# What else puts a filesystem into S3: ext4 on blocks that s3backer keeps there.
remote_s3backer() {
    local device round
    command -v s3backer >/dev/null || { note 'no s3backer here: left out' && return; }
    mkdir -p "$T/s3backer" "$T/s3ext4"
    s3backer --baseURL="$s3_endpoint/" --accessId="$AWS_ACCESS_KEY_ID" --prefix=s3backer- \
        --accessKey="$AWS_SECRET_ACCESS_KEY" --blockSize=128k --size=8g --blockCacheSize=8192 \
        --listBlocks --quiet "$s3_bucket" "$T/s3backer" >"$T/s3backer.log" 2>&1 ||
        { note "s3backer doesn't run: $(tail -n1 "$T/s3backer.log")" && return; }
    device=$(losetup --show -f "$T/s3backer/file") || return
    mkfs.ext4 -q -E nodiscard "$device" && mount "$device" "$T/s3ext4" || return
    losetup -d "$device" # when it is unmounted
    pg_init "$T/s3ext4/data" || die 'initdb failed'
    pg_start "$T/s3ext4/data" "$remote_port" || die 'Postgres does not start'
    remote_pgbench -q -i -s "$remote_scale"
    for ((round = 0; round <= rounds; round++)); do
        remote_pgbench -T "$seconds" -c 8 -j 2
        test $round = 0 || result remote-tpcb-s3backer "$tps"
    done
    pg_stop "$T/s3ext4/data"
    umount "$T/s3ext4" && umount "$T/s3backer"
}

# To the first query on a machine that has nothing, for a small and for a large database.
remote_cold() {
    local start
    forget_machine two
    start=$(now_ns)
    on_machine two
    result "remote-cold-mount$1" "$(seconds_from "$start")"
    remote_start "$T/remote/data"
    sql "$remote_port" 'select count(*) from pgbench_branches' >"$T/.said"
    result "remote-cold$1" "$(seconds_from "$start")"
    result "remote-gib$1" \
        "$(sql "$remote_port" 'select sum(pg_database_size(oid)) / 2.0 ^ 30 from pg_database')"
    pg_stop "$T/remote/data"
    off_machine
}

# A base backup in the same store instead: fetched, unpacked, started.
remote_base_backup() {
    local start url=$s3_endpoint/$s3_bucket/base.tar.gz
    local sign=(--aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY")
    on_machine one
    remote_start "$T/remote/data"
    install -d -o postgres "$T/base"
    as_postgres "$PGBIN/pg_basebackup" -h "$PGHOST" -p "$remote_port" -D "$T/base" -Ft -z -X fetch \
        >"$T/basebackup.log" 2>&1 || die "$(tail -n2 "$T/basebackup.log")"
    pg_stop "$T/remote/data"
    off_machine
    curl -sf "${sign[@]}" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -T "$T/base/base.tar.gz" \
        "$url" || die 'the base backup is not stored'
    rm -rf "$T/base"
    start=$(now_ns)
    install -d -o postgres -m 700 "$T/base"
    curl -sf "${sign[@]}" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$url" |
        tar -xz -C "$T/base" || die 'the base backup is not fetched'
    remote_start "$T/base"
    sql "$remote_port" 'select count(*) from pgbench_branches' >"$T/.said"
    result remote-cold-backup "$(seconds_from "$start")"
    pg_stop "$T/base"
    rm -rf "$T/base"
}

# remote_network RATE|'': what the gateway sends goes at no more than that (tc(8))
remote_network() {
    tc qdisc del dev lo root 2>/dev/null
    test -n "$1" || return 0
    tc qdisc add dev lo root handle 1: htb default 2 &&
        tc class add dev lo parent 1: classid 1:1 htb rate "$1" burst 256k quantum 65536 &&
        tc class add dev lo parent 1: classid 1:2 htb rate 100gbit quantum 65536 &&
        tc filter add dev lo parent 1: protocol ip u32 \
            match ip sport "${s3_endpoint##*:}" 0xffff flowid 1:1
}

# remote_cat ROW FILE: read on a machine that has nothing of it, from end to end
remote_cat() {
    local start mib
    forget_machine two
    on_machine two ,nowarm
    mib=$(($(stat -c %s "$T/remote/$2") >> 20))
    start=$(now_ns)
    cat "$T/remote/$2" >/dev/null
    result "$1" "$(awk "BEGIN { print $mib / $(seconds_from "$start") }")"
    off_machine
}

# remote_sequential SUFFIX: random bytes, and the same number of the store itself
remote_sequential() {
    remote_cat "remote-read$1" random
    pagefs objstore check -j "s3://$s3_bucket/speed" >"$T/speed" || die 'no store'
    result "remote-read-store$1" "$(jq .measured.get_mib_per_s "$T/speed")"
}

# A file of random bytes, cold: from end to end, and here and there.
remote_read() {
    local before_requests before_bytes reads=2000 round table
    on_machine one
    head -c 512M /dev/urandom >"$T/remote/random"
    table=$(cd "$T/remote" && find data/base -type f -printf '%s %p\n' | sort -n | tail -n1)
    off_machine
    for ((round = 1; round <= rounds; round++)); do
        remote_sequential ''
        remote_cat remote-read-table "${table#* }"
    done
    if test -n "${PAGEFS_BENCH_NET-}" && remote_network 2gbit; then
        remote_sequential -2gbit
        remote_network ''
    else
        note 'the network is not ours to slow down: left out'
    fi
    forget_machine two
    on_machine two ,nowarm
    head -c 8192 "$T/remote/random" >/dev/null
    before_requests=$(home fetches) before_bytes=$(home fetched_bytes)
    fio --name=cold --filename="$T/remote/random" --readonly --rw=randread --bs=8k --direct=1 \
        --number_ios=$reads --norandommap --randseed=7 >"$T/fio.log" 2>&1 ||
        die "$(tail -n3 "$T/fio.log")"
    result remote-random-requests \
        "$(awk "BEGIN { print ($(home fetches) - $before_requests) / $reads }")"
    result remote-random-kib \
        "$(awk "BEGIN { print ($(home fetched_bytes) - $before_bytes) / $reads / 1024 }")"
    off_machine
}

# The cache, and the layers that stay, have a quarter of the database.
remote_small_cache() {
    local mib
    on_machine one
    mib=$(pagefs status --json "$T/one" | jq '.branches[0].store.layer_bytes / 4194304 | floor')
    off_machine
    forget_machine two
    on_machine two ",cache_size=$((mib > 8 ? mib : 8))"
    remote_start "$T/remote/data"
    remote_pgbench -T "$seconds" -c 8 -j 2
    result remote-tpcb-small "$tps"
    pg_stop "$T/remote/data"
    off_machine
}

case_remote-tpcb() {
    test -z "${remote_url-}" || return 0
    remote_scale=${BENCH_REMOTE_SCALE:-68} # 1 GiB
    # shellcheck disable=SC2034 # radosgw.sh
    s3_gib=$((remote_scale * ${BENCH_REMOTE_TIMES:-4} / 136 + 6)) # half of the large database
    need_s3
    export AWS_ENDPOINT_URL_S3=$s3_endpoint
    remote_url=s3://$s3_bucket/volume
    pagefs init -q "$remote_url" || die 'no volume in S3'
    remote_tpcb
}

case_remote() {
    case_remote-tpcb
    remote_s3backer
    remote_cold ''
    remote_base_backup
    remote_small_cache
    remote_read
    on_machine one
    remote_start "$T/remote/data"
    remote_pgbench -q -i -s $((remote_scale * ${BENCH_REMOTE_TIMES:-4}))
    pg_stop "$T/remote/data"
    off_machine
    remote_cold -large
}
