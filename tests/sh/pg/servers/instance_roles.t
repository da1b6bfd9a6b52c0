#!/bin/bash
# A server that follows another has its role and its settings: after an import, a restore, a reset,
# as a replica and after a promotion. tests/unit/pg/policy/test_pg_plan.c has the whole table.
# tier: full
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_postgres
need rsync

m=$T/m prod=$(free_port) port=$(free_port) second=$(free_port)
export PAGEFS_VOLUME=$m
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && pg_init "$T/prod" -N --wal-segsize=1 &&
    install -do postgres "$T/archive" || bail 'no cluster'
printf '%s\n' >>"$T/prod/postgresql.conf" "port = $prod" "listen_addresses = '127.0.0.1'" \
    'shared_buffers = 8MB' 'fsync = off' 'full_page_writes = on' 'archive_mode = on' \
    "archive_command = 'cp %p $T/archive/%f'"
pg_start "$T/prod" "$prod" && quietly sql "$prod" "create subscription s connection 'host=$T'
    publication p with (connect = false)" || bail 'no production'

# pf ARGUMENT…: pagefs; a server that it starts ends with the test.
pf() {
    run pagefs "$@"
    [[ ! $out$err =~ process\ ([0-9]+), ]] || adopt "${BASH_REMATCH[1]}"
    test "$code" = 0 || bail "pagefs $*: $err"
}
facts="select current_setting('archive_mode'), subconninfo ~ '^host=',
    current_setting('cron.launch_active_jobs', true) from pg_subscription"
is_copy() { outputs "$2" 'off|f|off' sql "$1" "$facts"; } # PORT NAME
is_original() { outputs "$2" 'on|t|' sql "$1" "$facts"; }

# ---- an import beside its source -----------------------------------------------------------------

pf import "host=127.0.0.1 port=$prod" "$m"
pf pg start main -p "$port" --set work_mem=7MB
like "$err" 'is a copy.*pg start main .*--original' 'an import says how it replaces its source'
is_copy "$port" '... and starts as a copy'
pf snapshot create trial
pg_stop "$T/prod"
pf branch restore main --to trial --restart
is_copy "$port" 'a restore keeps it a copy'
outputs "... with the user's settings" 7MB sql "$port" 'show work_mem'
pf pg replica main -p "$second"
is_copy "$second" 'so is its replica'
pf pg promote main-replica -p "$port"
is_copy "$port" '... also after a promotion'
pf pg stop main

pf pg start main -p "$port"
is_copy "$port" 'it stays a copy when its source has stopped'
pf pg stop main
pf pg start main --original -p "$port"
is_original "$port" '... until it is named the original'
pg_start "$T/prod" "$prod" archive_mode=off || bail 'no production'
pf branch restore main --to trial --restart
is_original "$port" '... which it stays, even in a state from before'
pf pg stop main

mkvol "$T/v2" && mount_vol "$T/v2" "$T/m2" -o branch=main && pg_stop "$T/prod" || bail 'no mount'
pf import "$T/prod" "$T/m2"
pg_start "$T/prod" "$prod" || bail 'no production'
pf pg start main -V "$T/m2" -p "$port"
is_copy "$port" 'a source that was stopped for the import counts, too'
pf pg stop main -V "$T/m2"
pg_stop "$T/prod" immediate && umount_vol "$T/m2"

# ---- an original beside the default branch -------------------------------------------------------

pf branch create other
pf pg start other --original -p "$port"
pf branch restore other --to other --restart
is_original "$port" 'a declared original stays one in its own past'
pf pg replica other -p "$second"
pf pg promote other-replica -p "$port"
is_original "$port" '... and through a promotion'
pf branch reset other --to main --discard --restart
like "$out" 'It is a copy.*pg start other --original' 'a reset says that it has ended the role'
is_copy "$port" "... since it is another branch's state"
pf pg stop other

# ---- servers of others ---------------------------------------------------------------------------

spawn pagefs pg on-request other --listen "$port"
manager=$!
wait_for 60 sql "$port" 'select 1' -h 127.0.0.1
pf branch reset other --to main --discard --restart
like "$err" 'left to .pagefs pg on-request' 'a server on request is left to its manager'
outputs '... which starts it for the next client' 'off|f|off' sql "$port" "$facts" -h 127.0.0.1
end_process TERM "$manager"

pf pg start main --original -p "$port"
pf pg stop main
quietly as_postgres "$PGBIN/pg_ctl" start -w -t 180 -D "$m/data" -l "$PGLOGS/short.log" \
    -o "-eS 65536 -p $port" </dev/null && adopt "$(head -n1 "$m/data/postmaster.pid")"
pf branch restore main --to main --restart
outputs "pg_ctl's short options outlast a restore" '2026-02-01|64MB' \
    sql "$port" "select '01/02/2026'::date, current_setting('work_mem')"
is_original "$port" '... and so does its role'
pf pg stop main --mode immediate
umount_vol "$m"
done_testing
