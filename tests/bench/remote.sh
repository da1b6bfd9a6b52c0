# shellcheck shell=bash
# A volume in object storage, beside one in a directory. The store is Ceph's gateway on this machine
# (../sh/radosgw.sh), or another by environment; it takes CPU time from all that is measured.

# shellcheck source=../sh/radosgw.sh
. "$here/../sh/radosgw.sh"

start_store() {
    test -z "${AWS_ENDPOINT_URL_S3-}" -o -z "${s3_bucket-}" || return 0
    s3_gib=4 need_s3
    export AWS_ENDPOINT_URL_S3=$s3_endpoint
}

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

remote_is_sent() { test "$(pagefs status --json "$T/$remote_machine" | jq .home.lag_bytes)" = 0; }

# remote_tpcb SYSTEM CLUSTER
remote_tpcb() {
    cluster=$2
    pg_start "$cluster" $port || die 'Postgres does not start'
    warm $port
    settle
    run_pgbench -c 8 -j 2
    system=$1 result remote-tpcb "$tps"
    stop_server
}

# TPC-B in turns, once all that was loaded has been sent. Then a start on an empty machine.
case_remote() {
    local round start
    start_store
    remote_url=s3://$s3_bucket/volume
    pagefs init -q "$remote_url" || die 'no volume in S3'
    on_machine writer
    copy_cluster tpcb "$T/remote/tpcb"
    copy_cluster tpcb "$T/pagefs/beside"
    wait_for 600 remote_is_sent || die 'the store is too slow'
    for ((round = 1; round <= rounds; round++)); do
        remote_tpcb pagefs "$T/pagefs/beside"
        remote_tpcb store "$T/remote/tpcb"
    done
    off_machine
    for ((round = 1; round <= rounds; round++)); do
        start=$(now_ns)
        on_machine "empty$round"
        pg_start "$cluster" $port || die 'Postgres does not start'
        query 'SELECT abalance FROM pgbench_accounts WHERE aid = 1' >/dev/null
        system=store result first-query "$(seconds_from "$start")"
        stop_server
        off_machine
    done
}
