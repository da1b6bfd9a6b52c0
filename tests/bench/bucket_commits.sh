# shellcheck shell=bash
# Commits that wait for a bucket. The store is tests/tools/fakes3.py behind a relay that delays each
# request, so it takes CPU time from all that is measured. The systems are:
#
#     store      a volume in that bucket, without options
#     lagging    the same with max_upload_lag=never
#     pagefs     a local volume
#     put        curl, which stores objects of a commit's size on one connection
#     s3backer   ext4 on its file, with synchronous writes

bucket_port=54360
bucket_scale=5
bucket_seconds=$((seconds * 3))

# start_slow_store MS [MB_PER_SECOND]: sets $store_pids. It forgets all when these processes end.
start_slow_store() {
    spawn python3 "$here/../tools/fakes3.py" $bucket_port
    store_pids=("$!")
    spawn "$PAGEFS_TEST_TOOLS/slowwire" "$(($1 * 500)),${2-0}" $((bucket_port + 1)):$bucket_port
    store_pids+=("$!")
    wait_for 60 curl -so /dev/null "$AWS_ENDPOINT_URL_S3" || die 'no stand-in for S3'
}

# bucket_volume NAME [OPTIONS]: a new one on $T/remote, with a running copy of the cluster.
bucket_volume() {
    remote_url=s3://plain/$1
    pagefs init -q "$remote_url" || die 'no volume in S3'
    on_machine "$1" "${2-}"
    cluster=$T/remote/db
    copy_cluster small "$cluster"
    start_settled
    pagefs sync "$T/remote" >/dev/null || die 'the store is too slow'
}

fill_small() { pgbench -q -i -s $bucket_scale; }
start_settled() {
    pg_start "$cluster" $port || die "Postgres does not start on $cluster"
    warm $port
    settle
}
simple_updates() { # CLIENTS [THREADS]
    seconds=$bucket_seconds scale=$bucket_scale run_pgbench -N -r -c "$1" -j "${2-1}"
}
store_count() { pagefs status -j "$T/remote" | jq ".home.$1"; }

# plain_put_ms BYTES
plain_put_ms() {
    head -c "$1" /dev/urandom >"$T/object"
    curl -sS --aws-sigv4 aws:amz:us-east-1:s3 -u good:secret -H Expect: -T "$T/object" \
        -w '%{time_total}\n' "$AWS_ENDPOINT_URL_S3/plain/put-[1-101]" | sort -n |
        awk 'NR == 51 { print $1 * 1000 }'
}

# measure_commits MS
measure_commits() {
    local puts bytes put_ms
    bucket_volume "commits$1"
    puts=$(store_count put_requests) bytes=$(store_count journal_bytes_sent)
    simple_updates 1
    puts=$(($(store_count put_requests) - puts))
    bytes=$(($(store_count journal_bytes_sent) - bytes))
    system=store result "bucket-commit-$1" "$(awk '/END;/ { print $1 }' "$T/pgbench.log")"
    system=store result "bucket-one-$1" "$tps"
    system=pagefs result "bucket-puts-$1" "$(calc "$puts / $transactions")"
    put_ms=$(plain_put_ms $((bytes / puts)))
    system=put result "bucket-commit-$1" "$put_ms"
    simple_updates 64 2
    system=store result "bucket-many-$1" "$tps"
    system=put result "bucket-many-$1" "$(calc "64 * 1000 / (2 * $put_ms)")"
    stop_server
    off_machine
}

# The database is filled through s3backer's cache, or that would take hours.
s3backer_up() {
    mkdir -p "$T/blocks" "$T/s3backer"
    spawn s3backer -f --baseURL="$AWS_ENDPOINT_URL_S3/" --accessId=good --accessKey=secret \
        --size=2g --blockSize=64k --listBlocks --minWriteDelay=0 --md5CacheSize=0 --md5CacheTime=0 \
        --blockCacheSize=16384 --blockCacheWriteDelay=0 --prefix=blocks/ "$@" plain "$T/blocks"
    s3backer_pid=$!
    wait_for 30 test -e "$T/blocks/file" || die "no s3backer: $(tail -n2 "$T/spawn.$!.log")"
}
s3backer_down() {
    umount "$T/s3backer" && wait_for 60 umount "$T/blocks" 2>/dev/null &&
        wait_for 600 ended "$s3backer_pid" || die 's3backer does not end'
}
measure_s3backer() {
    s3backer_up
    mkfs.ext4 -qF -E nodiscard,assume_storage_prezeroed=1 "$T/blocks/file" &&
        mount -o loop "$T/blocks/file" "$T/s3backer" || die 'no ext4 on s3backer'
    cluster=$T/s3backer/db
    system=ext4 copy_cluster small "$cluster"
    s3backer_down
    s3backer_up --blockCacheSync
    mount -o loop,noatime "$T/blocks/file" "$T/s3backer" || die 'no ext4 on s3backer'
    PGCTLTIMEOUT=600 start_settled
    simple_updates 1
    system=s3backer result "bucket-one-$1" "$tps"
    pg_stop "$cluster" immediate
    s3backer_down
}

# measure_upload SYSTEM [OPTIONS]: until the bucket has all of it.
measure_upload() {
    local start rows=$progress/cluster.files/orders
    local times=$((1000000000 / $(stat -c %s "$rows") + 1))
    bucket_volume "$1" "${2-}"
    query "CREATE TABLE loaded ($orders_columns)"
    start=$(now_ns)
    query "COPY loaded FROM PROGRAM 'for i in \$(seq $times); do cat $rows; done'" >/dev/null
    pagefs sync "$T/remote" >/dev/null || die 'no upload'
    system=$1 result bucket-copy "$(calc "$times * $loaded_orders / $(seconds_from "$start")")"
    stop_server
    off_machine
}

# measure_unsynced SYSTEM: with the server running.
measure_unsynced() {
    PGOPTIONS='-c synchronous_commit=off' simple_updates 8 2
    system=$1 result bucket-unsynced "$tps"
    stop_server
}

case_bucket-commits() {
    local ms round
    local -x AWS_ENDPOINT_URL_S3=http://127.0.0.1:$((bucket_port + 1))
    local -x AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=secret
    for ms in 5 30; do
        start_slow_store $ms
        measure_commits $ms
        measure_s3backer $ms
        end_process TERM "${store_pids[@]}"
    done
    make_cluster orders
    copy_cluster small "$T/pagefs/small"
    for ((round = 1; round <= rounds; round++)); do
        start_slow_store 30
        measure_upload store
        measure_upload lagging ,max_upload_lag=never
        bucket_volume unsynced
        measure_unsynced store
        off_machine
        cluster=$T/pagefs/small
        start_settled
        measure_unsynced pagefs
        end_process TERM "${store_pids[@]}"
        rm -rf "$T"/{store,lagging,unsynced}{,.cache}
    done
}
