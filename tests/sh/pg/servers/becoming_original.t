#!/bin/bash
# tier: full
# sanitizers: address
# How a copy becomes the original, and what an original loses when it goes back in time.
. "$(dirname "$0")/../../production.sh"
make_production
need rsync unshare setpriv
enabled='select subenabled from pg_subscription'
slots='select slot_name from pg_replication_slots'
invoices() { sql "$1" 'select count(*) from invoices' -d shop; }
mkdir "$T/backup" && quietly pagefs backup create "file://$T/backup"

# ---- psql ----------------------------------------------------------------------------------------

fails 1 'read-only transaction' 'pagefs psql acknowledges no change' \
    pagefs psql main -Xc 'update own set n = 7'
outputs '... unless it is a throwaway' 7 \
    pagefs psql --throwaway main -XAtqc 'update own set n = 7 returning n'
fails 1 'only with --foreign-servers' 'dblink is off there' \
    pagefs psql main -Xd shop -c "select dblink_exec('$to_pub', 'delete from invoices')"
outputs '... unless it is asked for' 100 \
    pagefs psql --foreign-servers main -XAtd shop -c 'select count(*) from invoices'

# ---- an export -----------------------------------------------------------------------------------

says 'it is a copy.*--original' 'an export says how to get the original' \
    pagefs export main "$T/copy"
mkvol "$T/next" && mount_vol "$T/next" "$T/next-mount" -o branch=main || bail 'no second volume'
pf export main "$T/next-mount/export"
pg_start "$T/next-mount/export/data" "$second" || bail 'no server'
like "$(sql "$second" 'show pagefs.role')" '^copy ' \
    '... and stays a copy on the default branch of another volume'
pg_stop "$T/next-mount/export/data" && umount_vol "$T/next-mount"
pf export main "$T/last" --original
pg_start "$T/last/data" "$second" archive_mode=off || bail 'no server'
is "$(sql "$second" "$slots") $(sql "$second" "$enabled") $(invoices "$second")" 'feed t 100' \
    'the export of a stopped original has its slots, subscriptions and foreign servers'
pg_stop "$T/last/data"
tells 0 'lacks.* slot feed.*disabling the subscription s' 'an earlier state is told what it lacks' \
    pagefs export without-foreign "$T/earlier" --original

# ---- a restore in place --------------------------------------------------------------------------

# feature: subscriptions
tells 0 'disabling the subscription s' 'a restore disables subscriptions, and says so' \
    pagefs branch restore main --to main
pg_start "$main" "$port" || bail 'no production'
is "$(sql "$port" "$enabled") $(archives "$port")" 'f t' '... and keeps the role'
step "$port" 'alter subscription s enable' && pg_stop "$main"
as_postgres touch "$main/pagefs.rewound" # as a restore leaves it on a machine without Postgres
in_pod "$main" "$port" || bail "$(pod_log)"
outputs 'in a pod, they are held instead' 0 sql "$port" 'show max_logical_replication_workers'
stop_pod && pg_start "$main" "$port" || bail 'no production'
is "$(sql "$port" "$enabled") $(sql "$port" 'show max_logical_replication_workers')" 'f 4' \
    '... until pg_ctl starts it'
step "$port" 'alter subscription s enable'

# ---- a branch ------------------------------------------------------------------------------------

pf branch create heir && pf pg start heir -p "$second" && pf pg stop heir
fails 1 'original runs on branch main.*pg stop main' 'a cluster has one original' \
    pagefs pg start heir --original -p "$second"
fails 1 'runs there already' "... and a running server's role doesn't change" \
    pagefs pg start main --copy
pf branch restore main --to main --restart # to the timeline that would be the next for heir
outputs '... so it still archives' t archives "$port"
pg_stop "$main"
pf pg start heir --original -p "$second"
like "$err" 'new timeline.*main holds a copy.*new base backup.*lacks.* slot feed.*disabling' \
    '--original says what the cluster lacks'
is "$(archives "$second") $(invoices "$second")" 't 100' '... and gives it the rest back'
ok '... on a timeline of its own' wait_for 60 test -e "$T/archive/00000004.history"
pf pg stop heir && pg_start "$m/branches/heir/data" "$second" || bail 'no server'
outputs 'it stays the original under pg_ctl' t archives "$second"
pg_start "$main" "$port" || bail 'no server'
outputs '... and the former one is a copy' '' harm "$port"
pg_stop "$main" && pg_stop "$m/branches/heir/data"
quietly pagefs branch create claim && quietly pagefs branch set claim --original
pg_start "$m/branches/claim/data" "$port" || bail 'no server'
outputs 'branch set --original holds for any starter' 'on 100' \
    echo "$(sql "$port" 'show archive_mode') $(invoices "$port")"
pg_stop "$m/branches/claim/data" immediate

# ---- a backup ------------------------------------------------------------------------------------

rm "$T"/archive/0000000[2-9]*
says 'are copies.*add --original' 'backup restore says how to get the original' \
    pagefs backup restore "file://$T/backup" "$T/drill"
mount_vol "$T/drill" "$T/m2" -o branch=main || bail 'no mount'
pf pg start main -V "$T/m2" -p "$second"
like "$err" 'is a copy.*pg start main .*--original' '... and so does the start of the copy'
pf branch restore main -V "$T/m2" --to main --restart
outputs 'a restore in place keeps it a copy' '' harm "$second"
pf pg stop main -V "$T/m2" && pf pg start main -V "$T/m2" -p "$second" --original
outputs 'with --original it archives' t archives "$second"
ok '... also the timeline that it has begun as a copy' \
    wait_for 60 test -e "$T/archive/00000003.history"
pf pg stop main -V "$T/m2" && umount_vol "$T/m2" && rm "$T"/archive/0000000[2-9]*
pf backup restore "file://$T/backup" "$T/real" --original
mount_vol "$T/real" "$T/m2" -o branch=main && pg_start "$T/m2/data" "$second" || bail 'no server'
is "$(archives "$second") $(sql "$second" "$enabled")" 't f' \
    'backup restore --original gives an original, whose subscriptions are disabled'
pg_stop "$T/m2/data" immediate && pg_stop "$T/pub" immediate
done_testing
