#!/bin/bash
# tier: full
# A copy doesn't repeat what the mount or another copy has done, nor Postgres what the mount has.
# VOLUME=served or s3 runs this on such a volume.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../radosgw.sh"
need_postgres
need jq
has_lazy_redo || skip_all 'lazy redo is for Postgres 14 to 19'
m=$T/m port=$(free_port) copy_port=$(free_port) pages=1000
data=$m/branches/main/data
export PAGEFS_VOLUME=$m
case ${VOLUME:=local} in
local) mkvol "$T/v" && mount_vol "$T/v" "$m" ;;
s3) need_s3 && s=s3://$s3_bucket/fast-$$ && export AWS_ENDPOINT_URL_S3=$s3_endpoint &&
    mkvol "$s" && on machine "$m" ;;
served) served_plain_up && elsewhere m ;;
esac || bail 'no mount'
pg_init "$data" -N --wal-segsize=1 --data-checksums || bail 'no cluster'
printf '%s\n' autovacuum=off max_wal_size=1GB checkpoint_timeout=1h full_page_writes=off \
    bgwriter_lru_maxpages=0 >>"$data/postgresql.conf"
pg_start "$data" "$port" || bail 'no server'

figure() { pagefs status -j | jq "$1 // 0"; }
# counted FIGURE COMMAND…: leaves in $n by how much that has grown.
counted() { n=$(figure "$1") && "${@:2}" && n=$(($(figure "$1") - n)); }
start() {
    quietly pagefs branch create "$1" --from "$2" &&
        quietly pagefs pg start "$1" --port "$copy_port" &&
        adopt "$(head -n1 "$m/branches/$1/data/postmaster.pid")"
}
stop() { quietly pagefs pg stop "$1" --mode immediate; }
scan() { outputs "$1" "$2" sql "$copy_port" 'select sum(n) from t'; }
scan_and_write() { scan "$@" && sql "$copy_port" checkpoint; }
few() { ok "$1 ($n)" test "$n" -lt "$2"; }

sql "$port" "create extension pageinspect; create extension amcheck;
    create table t with (fillfactor = 95) as
        select i, 0 n, repeat(md5(i::text), 10) from generate_series(1, 21 * $pages) i;
    create table counters as select i, 0 n from generate_series(1, 20) i"
sql "$port" 'vacuum freeze' && sql "$port" checkpoint
sql "$port" 'update t set n = n + 1 where i % 21 = 0'
sql "$port" 'begin; delete from t where i % 21 = 1; rollback'
sql "$port" 'update t set n = n + 1 where i % 21 = 0'
quietly pagefs snapshot create early
sql "$port" 'update t set n = n + 1 where i % 42 = 0'

counted .requests.write start first early || bail 'no copy'
few "with little WAL for many pages, a start doesn't write them" $((pages / 10))
counted .requests.write scan_and_write 'a copy has the right rows' $((2 * pages))
few '... and its scan leaves Postgres little to write' $((pages / 10))
outputs '... since its rows have hints, as Postgres confirms' 't|t|0' sql "$copy_port" "
    with hints as (
        select pg_xact_status(xid::text::xid8) as status, hint
        from generate_series(0, $pages - 1) block, heap_page_items(get_raw_page('t', block)),
            lateral (values (t_xmin, t_infomask >> 8 & 3), (t_xmax, t_infomask >> 10 & 3))
                v(xid, hint)
        where xid::text::int > 2 and hint in (1, 2))
    select bool_or(status = 'committed'), bool_or(status = 'aborted'),
        count(*) filter (where (status = 'committed') <> (hint = 1))
    from hints"
replayed_for_first=$(figure .redo.replayed_records)
stop first

start second early || bail 'no copy'
counted .redo.replayed_records scan 'so has a second copy' $((2 * pages))
few '... for which nothing is replayed' 10
stop second
start later main || bail 'no copy'
counted .redo.replayed_records scan 'and a later one' $((5 * pages / 2))
few '... which replays only the later records' $((replayed_for_first * 2 / 3))
outputs '... and which amcheck finds sound' 0 \
    sql "$copy_port" "select count(*) from verify_heapam('t')"
stop later

# Each round has at least 20 records for the page of the counters, and 5,000 rounds take 8 MiB.
count_up() {
    sql "$port" checkpoint && sql "$port" 'do $$ begin set synchronous_commit = off;
        for i in 1..5000 loop update counters set n = n + 1; commit; end loop; end $$' &&
        sql "$port" 'update counters set n = n + 1'
}
has_replayed() { test "$(figure .redo.replayed_records)" -ge "$1"; }
has_no_worker() { ! pgrep -P "$(figure .pid)" -x pagefs-redo >/dev/null; }
read_counters() {
    outputs "$1" "$(sql "$port" 'select sum(n) from counters')" \
        sql "$copy_port" 'select sum(n) from counters'
}
before=$(figure .redo.replayed_records)
count_up && quietly pagefs branch create unused
ok 'hot pages are redone before there is a copy' wait_for 180 has_replayed $((before + 80000))
ok '... by a worker that then ends' wait_for 60 has_no_worker
start hot main || bail 'no copy'
counted .redo.replayed_records read_counters '... and the first copy has the right rows'
few '... by few records' 30000
stop hot
says 'the same' "... and the same bytes as by Postgres' recovery" pagefs pg check-redo main
test "$VOLUME" = local || done_testing

# stays_behind NAME [OPTION [COMMAND]]: the task summarizes all full segments, in several turns if
# it is slow, and then redoes hot pages. It has done that once it goes on to another cluster.
stays_behind() {
    local bytes
    umount_vol "$m" && mount_vol "$T/v" "$m" -o "redo_cache=1M${2:+,$2}" &&
        "${3-pg_start}" "$data" "$port" && count_up || bail 'no server'
    bytes=$(sql "$port" "select now - (now - '0/0') % 1048576 - redo_lsn
        from pg_control_checkpoint(), pg_current_wal_lsn() now")
    summarize main $((bytes - 65536)) # without the record that crosses the last segment's end
    summarize unused $((bytes + (3 << 20)))
    outputs "$1" 0 figure .redo.replayed_records
}
# summarize BRANCH TOTAL_BYTES: closing a segment makes the task look at its branch.
summarize() {
    cat "$m/branches/$1"/data/pg_wal/0* >/dev/null
    wait_for 120 has_summarized "$2"
}
has_summarized() { test "$(figure .redo.summarized_bytes)" -ge "$1"; }
pg_stop "$data"
stays_behind 'noredo_ahead turns that off' noredo_ahead
start small early || bail 'no copy'
scan 'with little memory for versions, a copy has the right rows' $((2 * pages))
n=$(figure .redo.version_bytes)
few '... and the budget holds' $((1 << 20))
stop small
pg_stop "$data"
PAGEFS_FAILPOINT=redo-ahead:1:fail stays_behind 'a worker fails to start' "log=$T/failed.log"
outputs '... which is one warning in the log' 1 grep -c 'level=warn.*redone ahead' "$T/failed.log"
pg_stop "$data"
start_as_copy() { quietly pagefs pg start main --copy --port "$port"; }
stays_behind "a server's sandbox isn't left for that" '' start_as_copy
quietly pagefs pg stop main
install -o postgres "$PGBIN/postgres" "$T/postgres" && mount --bind "$T/postgres" "$PGBIN/postgres"
stays_behind "the mount doesn't run a program that belongs to a user"
pg_stop "$data" immediate
done_testing
