# shellcheck shell=bash
# A database in a bucket, on a machine that has none of it. The store is that of bucket_commits.sh,
# and answers after 30 ms. The systems are:
#
#     store      a mount of the bucket, whose last writer has left its list of hot layers
#     restored   a backup that was restored into a bucket, and has no such list
#     served     a served mount, whose pageserver is as empty as the mount
#     aged       like restored, after updates in several runs
#     past       a branch of the state before those updates
#     s3backer   ext4 on its file, with a cache on disk
#     download   curl, which fetches the same layers in ranges of 4 MiB, 8 at a time
#
# Each is measured with an empty machine, and again with a full disk cache. A case sets $cold_case,
# which begins the name of each row, the table's $cold_rows, and $cold_rounds.

cold_case='' cold_rows=0 cold_rounds=1
cold_lookup_seconds=10
cold_store_url=http://127.0.0.1:$bucket_port # without the delay

fill_accounts() {
    query "CREATE TABLE accounts (id int, branch int, balance int, filler char(84));
        INSERT INTO accounts SELECT i, i / 100000, 0, md5(i::text)
            FROM generate_series(1, $cold_rows) i;
        ALTER TABLE accounts ADD PRIMARY KEY (id)"
    query 'VACUUM (FREEZE, ANALYZE) accounts'
}
fill_accounts-large() { fill_accounts; }
fill_application() {
    zcat -f "${BENCH_SCHEMA:?names the SQL script of an application}" |
        "$PGBIN/psql" -p $port -Xq1 -v ON_ERROR_STOP=1 >/dev/null || die 'the script has failed'
    remark "The application's database has $(query 'SELECT count(*) FROM pg_class') relations."
    fill_accounts
}

# ---- the store -----------------------------------------------------------------------------------

s3() { curl -sS --fail --aws-sigv4 aws:amz:us-east-1:s3 -u good:secret "$@"; }
without_delay() { AWS_ENDPOINT_URL_S3=$cold_store_url quietly "$@" || die "failed: $*"; }
store_gets() { grep -c '^GET ' "$T/spawn.${store_pids[0]}.log"; }

# objects_below PREFIX: the name and the size of each
objects_below() {
    local page after=
    while page=$(s3 "$cold_store_url/plain/?prefix=$1&start-after=$after" |
        grep -oP '<Key>\K.*?(?=</Size>)' | sed 's|</Key><Size>| |') && test -n "$page"; do
        echo "$page"
        after=$(tail -n1 <<<"$page" | cut -d' ' -f1)
    done
}

# remove_objects PREFIX: the store keeps everything in memory.
remove_objects() {
    objects_below "$1" | awk '{ printf "<Key>%s</Key>", $1 }' |
        s3 -o /dev/null --data-binary @- "$cold_store_url/plain/?delete" || die "$1 stays"
}

# back_up CLUSTER: into s3://plain/backup
back_up() {
    mkvol "$T/source" && mount_vol "$T/source" "$T/remote" -o branch=main || die 'no volume'
    system=pagefs-defaults copy_cluster "$1" "$T/remote/db"
    umount_vol "$T/remote" || die 'it is not unmounted'
    without_delay pagefs backup create -V "$T/source" s3://plain/backup
    rm -rf "$T/source"
}

restore() {
    remove_objects volume/
    remote_url=s3://plain/volume
    quietly pagefs backup restore s3://plain/backup $remote_url || die 'no restore'
}

measure_download() {
    local start name size at ranges=() bytes=0 piece=$((4 << 20))
    while read -r name size; do
        for ((at = 0; at < size; at += piece)); do
            ranges+=("next" "url=$AWS_ENDPOINT_URL_S3/plain/$name" "output=/dev/null" "fail"
                "range=$at-$((at + piece - 1))" "user=good:secret" "aws-sigv4=aws:amz:us-east-1:s3")
        done
        bytes=$((bytes + size))
    done < <(objects_below backup/branches/1/layers/)
    test $bytes != 0 || return 0 # a small volume has only journal
    start=$(now_ns)
    printf '%s\n' "${ranges[@]:1}" |
        curl --no-progress-meter --parallel --parallel-immediate --parallel-max 8 -K - ||
        die 'no download'
    system=download result "$cold_case-fill" "$(seconds_from "$start")"
    system=download result "$cold_case-fill-requests" $((${#ranges[@]} / 7))
    system=download result "$cold_case-mib" $((bytes >> 20))
}

# ---- machines ------------------------------------------------------------------------------------

# cold_mount, cold_umount: $system on $T/remote, with what is in $T/machine*
cold_mount() {
    cluster=$T/remote/db
    case $system in
    s3backer)
        s3backer_up --size=$((cold_rows / 4000000 + 1))g --blockCacheFile="$T/machine.blocks" \
            --blockCacheSize=$((cold_rows / 200)) --blockCacheNoVerify
        mount -o loop,noatime "$T/blocks/file" "$T/s3backer" || die 'no ext4 on s3backer'
        cluster=$T/s3backer/db
        ;;
    served) cold_serve ;;
    past) on_machine machine ,branch=past ;;
    aging) on_machine machine ,max_upload_lag=never ;;
    *) on_machine machine ;;
    esac
}
cold_umount() {
    case $system in
    s3backer) s3backer_down ;;
    served) pageserver_umount && end_process TERM "$cold_pageserver" ;;
    *) off_machine ;;
    esac
}

cold_serve() {
    local address=127.0.0.1:$((pageserver_ports + 6))
    pageserver_network
    spawn pagefs-pageserver "$remote_url" --listen "$address" \
        -o "safekeepers=$pageserver_safekeepers,local=$T/machine,cache_dir=$T/machine.cache"
    cold_pageserver=$!
    wait_for 60 grep -q 'is served at' "$T/spawn.$!.log" || die "$(tail -n2 "$T/spawn.$!.log")"
    pageserver_mount "127.0.0.1:$(far $((pageserver_ports + 6)))"
    cluster=$T/served/db
}

empty_machine() {
    rm -rf "$T"/machine*
    test "$system" = store || s3 -X DELETE "$cold_store_url/plain/volume/hot"
}

# pg_ctl looks only ten times a second.
cold_start() {
    local start
    sync -f "$T"
    start=$(now_ns)
    cold_mount
    spawn setpriv --reuid postgres --regid postgres --init-groups "$PGBIN/postgres" -D "$cluster" \
        -p $port
    until grep -q 'ready to accept\|FATAL' "$T/spawn.$!.log"; do sleep 0.01; done
    query "SELECT balance FROM accounts WHERE id = $((cold_rows / 3))" >/dev/null
    took=$(seconds_from "$start")
}
cold_stop() { stop_server && cold_umount; }

# layer_mib FIELD: of the mount or the pageserver; s3backer doesn't tell.
layer_mib() {
    test "$system" != s3backer || { echo 0 && return; }
    pagefs status --json -V "$T/machine" | jq ".home.$1 / 1048576"
}
unread() { # WHAT MiB
    test "$system" = s3backer || result "$cold_case-$1-unread" "$(calc "($2 > 0 ? $2 : 0)")"
}

# ---- measurements --------------------------------------------------------------------------------

scan_accounts() { # WORKERS
    timed "SET max_parallel_workers_per_gather = $1" 'SELECT sum(balance) FROM accounts'
}

# look_up_accounts SECONDS [RATE]: prints the rate and the store's GET requests after each second,
# until that rate is reached.
look_up_accounts() {
    local word rate
    printf '%s\n' "\\set id random(1, $cold_rows)" 'SELECT balance FROM accounts WHERE id = :id' \
        >"$T/one.sql"
    while read -r word _ _ rate _; do
        test "$word" = progress: || continue
        echo "${rate%.*} $(store_gets)"
        ((${rate%.*} < ${2-10 ** 9})) || break
    done < <(exec "$PGBIN/pgbench" -p $port -n -M prepared -c 8 -j 2 -T "$1" -P 1 \
        -f "$T/one.sql" 2>&1)
    end_process TERM "$!"
}

# What was fetched and never read is estimated from what the same work reads from a full cache.
measure_start_and_scan() {
    local gets fetched_start fetched_scan
    empty_machine
    gets=$(store_gets)
    cold_start
    result "$cold_case-start" "$took"
    result "$cold_case-start-requests" $(($(store_gets) - gets))
    fetched_start=$(layer_mib fetched_bytes)
    scan_accounts 0
    result "$cold_case-scan" "$took"
    fetched_scan=$(layer_mib fetched_bytes)
    warm $port
    cold_stop
    cold_start
    result "$cold_case-start-cached" "$took"
    unread start "$fetched_start - $(layer_mib fetch_read_bytes)"
    scan_accounts 0
    result "$cold_case-scan-cached" "$took"
    unread scan "$fetched_scan - $(layer_mib fetch_read_bytes)"
    cold_stop
}

# time_lookups ROW RATE: until the clients have 80 % of that rate
time_lookups() {
    local gets goal=$(($2 * 8 / 10))
    gets=$(store_gets)
    look_up_accounts $((cold_rows / 100000)) "$goal" >"$T/rates"
    if awk -v goal="$goal" 'END { exit $1 < goal }' "$T/rates"; then
        result "$1" "$(wc -l <"$T/rates")"
        result "$1-requests" $(($(awk 'END { print $2 }' "$T/rates") - gets))
    else
        remark "$1 on $system: not within $(wc -l <"$T/rates") s."
    fi
}
median_rate() { look_up_accounts "$1" | cut -d' ' -f1 | quantile 0.5; }

# The cache is full. The kernel's cache fills slowly, since each page takes a request to the mount.
measure_lookups() {
    local cached in_memory=
    cold_start
    cached=$(median_rate $cold_lookup_seconds)
    result "$cold_case-rate-cached" "$cached"
    if test "$system" = restored -a "$cold_case" = bucket-cold; then
        warm $port
        in_memory=$(median_rate 3)
        result "$cold_case-rate-memory" "$in_memory"
        cold_stop && cold_start
        time_lookups "$cold_case-memory-cached" "$in_memory"
        cold_stop && empty_machine && cold_start
        time_lookups "$cold_case-memory" "$in_memory"
    fi
    cold_stop && empty_machine && cold_start
    time_lookups "$cold_case-fill" "$cached"
    cold_stop
}

measure_parallel_scan() {
    empty_machine && cold_start && scan_accounts 2
    result "$cold_case-parallel" "$took"
    cold_stop && cold_start && scan_accounts 2
    result "$cold_case-parallel-cached" "$took"
    cold_stop
}

measure_cold() {
    local system=$1 round
    for ((round = 1; round <= cold_rounds; round++)); do
        measure_start_and_scan
        measure_lookups
        test "$system" != aged || measure_parallel_scan
    done
}

# The first mount of a restored backup also prepares a new timeline.
restore_and_use() {
    restore
    system=restored empty_machine
    system=restored cold_start
    system=restored result "$cold_case-first-start" "$took"
    warm $port
    system=restored cold_stop
}

# Each round of updates changes an eighth of the pages, and each unmount flushes them.
age() {
    local system=aging round
    for round in 1 2 3 4; do
        cold_start
        test $round != 1 || quietly pagefs branch create -V "$T/remote" past || die 'no branch'
        query "UPDATE accounts SET balance = balance + 1 WHERE id IN (SELECT abs(hashint4(i +
            $round * $cold_rows) % $cold_rows) FROM generate_series(1, $cold_rows / 500) i)"
        query 'VACUUM accounts' # or the first scan would write, too
        cold_stop
    done
    cold_mount
    system=aged result "$cold_case-runs" "$(pagefs status --json -V "$T/remote" |
        jq '.branches[] | select(.name == "main") | .store.runs')"
    cold_umount
}

# Aging 15 GB uploads more than the store can keep in memory, so few rows change after this state.
make_past() {
    local system=aging
    cold_start
    quietly pagefs branch create -V "$T/remote" past || die 'no branch'
    query 'UPDATE accounts SET balance = 1 WHERE id <= 1000'
    cold_stop
}

fill_s3backer() {
    local system=s3backer
    s3backer_up --size=$((cold_rows / 4000000 + 1))g
    mkfs.ext4 -qF -E nodiscard,assume_storage_prezeroed=1 "$T/blocks/file" &&
        mount -o loop "$T/blocks/file" "$T/s3backer" || die 'no ext4 on s3backer'
    system=ext4-defaults copy_cluster "$1" "$T/s3backer/db"
    s3backer_down
}

# cold_bucket CLUSTER MB_PER_SECOND SYSTEM…: 0 is no limit for a connection.
cold_bucket() {
    local -x AWS_ENDPOINT_URL_S3=http://127.0.0.1:$((bucket_port + 1))
    local -x AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=secret
    local name=$1 each
    start_slow_store 30 "$2"
    back_up "$name"
    measure_download
    restore_and_use
    for each in "${@:3}"; do
        case $each in
        aged) age ;;
        past) [[ " $* " = *' aged '* ]] || make_past ;;
        served) restore_and_use ;;
        s3backer) fill_s3backer "$name" ;;
        esac
        measure_cold "$each"
    done
    end_process TERM "${store_pids[@]}"
    rm -rf "$T"/machine*
}

case_bucket-cold() {
    cold_case=bucket-cold cold_rows=10000000 cold_rounds=$rounds \
        cold_bucket accounts 0 store restored aged past served s3backer
}
case_bucket-cold-limited() {
    cold_case=bucket-cold-limited cold_rows=10000000 cold_rounds=1 \
        cold_bucket accounts 100 store restored aged past served
}
case_bucket-cold-large() {
    cold_case=bucket-cold-large cold_rows=100000000 cold_rounds=1 \
        cold_bucket accounts-large 100 store restored
}
case_bucket-cold-large-more() {
    cold_case=bucket-cold-large-more cold_rows=100000000 cold_rounds=1 \
        cold_bucket accounts-large 100 past served
}
case_bucket-cold-schema() {
    cold_case=bucket-cold-schema cold_rows=1000000 cold_rounds=$rounds \
        cold_bucket application 100 restored
}
