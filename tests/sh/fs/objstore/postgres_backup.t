#!/bin/bash
# tier: integration
# A backup is made while Postgres writes: made a volume again, it has each transaction that had been
# committed when the command began, nothing in parts, and Postgres goes on.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../radosgw.sh"
need_mounts
need_postgres
need_s3
export AWS_ENDPOINT_URL_S3=$s3_endpoint
v=$T/v m=$T/m
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main,memtable=4,flush_journal=16 || bail 'no mount'
port=$(free_port)
pg_init "$m/pg" --data-checksums || bail 'no initdb'
pg_start "$m/pg" "$port" || bail 'no server'
ok 'pgbench -i' as_postgres "$PGBIN/pgbench" -i -s 5 -q -p "$port" postgres

committed() { sql "$port" 'select count(*) from pgbench_history'; }
setpriv --reuid=postgres --regid=postgres --clear-groups "$PGBIN/pgbench" -n -p "$port" -c 4 -j 2 \
    -T 3600 postgres >"$T/pgbench.log" 2>&1 &
bench=$!
adopt "$bench"

more_than() { test "$(committed)" -gt "$1"; }

before=0
for n in 1 2 3; do
    wait_for 60 more_than "$before" || bail 'pgbench does not run'
    before=$(committed)
    ok "backup $n, while Postgres writes" pagefs backup create -q "$v" "s3://$s3_bucket/backup"
    after=$(committed)
    ok '... which is made a volume' pagefs backup restore -q "s3://$s3_bucket/backup" "$T/r$n"
    ok '... that is whole' pagefs check "$T/r$n"
    mount_vol "$T/r$n" "$T/rm" -o branch=main || bail 'no mount of the backup'
    rm -f "$T/rm/pg/postmaster.pid" # the other server's
    other=$(free_port)
    ok '... on which Postgres starts' pg_start "$T/rm/pg" "$other"
    ok '... and recovers, on a new timeline' wait_for 120 sql "$other" 'select 1'
    count=$(sql "$other" 'select count(*) from pgbench_history')
    diag "$before committed before, $after after, $count after the restore"
    ok '... with all that had been committed' test "$count" -ge "$before"
    ok '... and nothing of later' test "$count" -le "$after"
    is "$(tpcb_adds_up "$other")" t '... and nothing in parts'
    ok '... pg_amcheck' as_postgres "$PGBIN/pg_amcheck" -p "$other" --install-missing postgres
    pg_stop "$T/rm/pg" || fail 'Postgres stops'
    umount_vol "$T/rm"
done
ok 'pgbench has gone on' alive "$bench"
kill -ALRM "$bench" 2>/dev/null # as if its time were over; in the background it ignores SIGINT
wait "$bench"
done_testing
