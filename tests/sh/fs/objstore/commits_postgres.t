#!/bin/bash
# tier: integration
# Postgres on a volume in Ceph, without safekeepers. Its machine is lost in the middle of its work,
# with its disk, and the next one takes over: $ROUNDS times. pgbench's log is the ledger.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../radosgw.sh"
. "$(dirname "$0")/../../bank.sh"
. "$(dirname "$0")/../../remote.sh"
need_postgres
need jq setpriv
need_s3
export AWS_ENDPOINT_URL_S3=$s3_endpoint PAGEFS_TEST_GARBAGE_SECONDS=5
s=s3://$s3_bucket/ledger
m=$T/m
port=$(free_port)
RANDOM=${SEED:-1}
start() {
    on a "$m" -o "branch=main,memtable=2,flush_journal=16$1" \
        -o "journal_upload_interval=$((1 + RANDOM % 5))" && rm -f "$m/postmaster.pid"
}

# Each client numbers its moves, so the server must have its first N if N were acknowledged.
lost_moves() {
    awk '$4 == 0 && $3 != "skipped" { n[$1]++ } END { for (c in n) print c, n[c] }' \
        "$PGLOGS/bank$life".* | while read -r client n; do
        sql "$port" "select g from generate_series(1, $n) g where not exists
            (select from moved where life = $life and client = $client and n = g)" || echo unknown
    done
}

quietly mkfs.pagefs "$s" && start '' && pg_init "$m" --data-checksums &&
    pg_start "$m" "$port" "${settings[@]}" && bank_make || bail 'no bank'
total=0
for ((round = 1; round <= ${ROUNDS:-3}; round++)); do
    bank_open || bail "no money moves: $(<"$T/pgbench.log")"
    sleep "$((RANDOM % 3)).$((RANDOM % 10))"
    server=$(head -n1 "$m/postmaster.pid")
    kill9_daemon "$T/a"
    pg_kill9 "$server"
    wait "$load"
    umount_vol "$m"
    rm -rf "$T/a" "$T/cache"
    start ,takeover && pg_start "$m" "$port" "${settings[@]}" || bail "round $round: it is lost"
    ok "round $round: there were commits" more_acked 0
    is "$(lost_moves | wc -l)" 0 "... and all $(acked) are there"
    no_money_lost "round $round"
    total=$((total + $(acked)))
done
diag "$total commits were acknowledged"
is "$(sql "$port" 'select timeline_id from pg_control_checkpoint()')" 1 'no new timeline is needed'
ok 'pg_amcheck' amcheck
pg_stop "$m" || fail 'Postgres stops'
umount_vol "$m"
ok 'all objects are intact' pagefs check --objects "$s"
done_testing
