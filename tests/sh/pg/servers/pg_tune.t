#!/bin/bash
# tier: full
# Copies get the good settings; `pg tune` applies those that are safe to an original, and takes them
# back; `status` points to it. test_pg_tuning.c has the cases that need no server.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq

v=$T/v m=$T/m data=$T/m/branches/main/data
export PAGEFS_VOLUME=$v
port=$(free_port) copy_port=$(free_port) replica_port=$(free_port)
mkvol "$v" && mount_vol "$v" "$m" && pg_init "$data" -N || bail 'no cluster'
sed -i -E '/^(full_page_writes|wal_recycle|wal_init_zero) /d' "$data/postgresql.conf"
printf '%s\n' >>"$data/postgresql.conf" "port = $port" 'shared_buffers = 8MB' 'wal_level = logical'

tuned='off off off 32 10ms'
has() { # PORT
    sql "$1" "select concat_ws(' ', current_setting('full_page_writes'),
        current_setting('wal_recycle'), current_setting('wal_init_zero'),
        current_setting('effective_io_concurrency'), current_setting('wal_writer_delay'))"
}
images() {
    pagefs pg tune --json --ignore torn-pages | jq -r '.settings[0] | "\(.state): \(.reason)"'
}
adopt_server() { adopt "$(head -n1 "$m/branches/$1/data/postmaster.pid")"; }
start() { quietly pagefs pg start "$@" && adopt_server "$1"; }
senders_are() { test "$(sql "$port" 'select count(*) from pg_stat_replication')" = "$1"; }
status_ends() { run pagefs status && [[ $out != *'in time'* ]]; }
status_like() { wait_for 120 status_ends && like "$out" "$@"; }

# ---- a stopped original --------------------------------------------------------------------------

status_like '[45] settings would make it faster: pagefs pg tune main -D data -V' \
    'status points to it'
says 'wal_recycle +on +set off +a reused.*Nothing was changed' 'the advice' pagefs pg tune
undocumented() {
    pagefs pg tune --json --ignore torn-pages |
        jq -er '.settings[] | "\(.name) = \(.advised)"' | while read -r line; do
        for page in docs/guides/tuning.md man/pagefs.7; do
            grep -qF "$line" "$top/$page" || echo "$page: $line"
        done
    done
}
outputs '... is that of the manual' '' undocumented
fails 2 'only config_file' 'other settings are refused' pagefs pg tune --set work_mem=1MB
ok 'a branch of before' pagefs branch create dev
touch "$m/branches/dev/used"
says 'next start' 'it is applied' pagefs pg tune --apply --ignore torn-pages
crash_and_mount "$v" "$m" && wait_for 120 status_ends || bail 'no mount'
is "$(pagefs branch list --json | jq '.branches[] | select(.name == "dev").open')" false \
    'status opens no branch'
start main || bail 'no server'
is "$(has "$port")" "$tuned" 'what was applied outlasts a crash of the mount'
is "$(sql "$port" 'show shared_buffers')" 8MB '... and the buffers are as they were'
! pg_since 18 || is "$(sql "$port" 'show io_method')" sync '... also what needs a restart'
wait_for 120 status_ends
unlike "$out" 'pg tune' 'status is content'

# ---- copies --------------------------------------------------------------------------------------

if pg_since 15; then
    prefetch() { pagefs psql "$1" -XAtc 'show recovery_prefetch'; }
    is "$(prefetch dev)" off 'a copy prefetches no pages if its WAL has their images'
    quietly sql "$port" checkpoint
    is "$(prefetch main)" try '... but does if it has none'
fi
ok 'root starts a copy without CAP_SYS_PTRACE, as in a container' \
    timeout 300 setpriv --bounding-set -sys_ptrace \
    pagefs pg start dev --port "$copy_port" --set wal_recycle=on || bail 'no copy'
adopt_server dev
is "$(has "$copy_port")" 'off on off 32 10ms' 'a copy is tuned, unless --set says otherwise'
not_ok '... and its files are not' grep -q 'wal_\|_io_' "$m/branches/dev/data/postgresql.auto.conf"
sql "$copy_port" "select pg_create_physical_replication_slot('far')" >/dev/null
status_like 'UNSAFE +full_page_writes is off on dev: the slot far' 'a copy gets a slot'
tells 1 'command line decides' '... which takes a restart' pagefs pg tune dev --apply
quietly pagefs pg stop dev && start dev --port "$copy_port"
is "$(has "$copy_port")" 'on off off 32 10ms' '... after which it writes images'
ok 'it is reset' pagefs branch reset dev --restart
adopt_server dev
is "$(has "$copy_port")" "$tuned" '... and its new start decides again'
is "$(pagefs psql dev -XAtc 'show effective_io_concurrency')" 32 'psql'
sql "$copy_port" 'alter system set full_page_writes = on'
quietly pagefs pg stop dev && start dev --port "$copy_port"
is "$(has "$copy_port")" 'on off off 32 10ms' 'ALTER SYSTEM holds in a copy'

quietly pagefs pg stop dev && start dev --port "$copy_port" --set full-page-writes=on
quietly pagefs branch reset dev --restart && adopt_server dev
is "$(has "$copy_port")" 'on off off 32 10ms' 'images that --set asks for outlast a reset'
quietly pagefs pg replica dev --port "$replica_port" && adopt_server dev-replica &&
    quietly pagefs pg promote dev-replica && adopt_server dev || bail 'no promotion'
is "$(has "$replica_port")" 'on off off 32 10ms' '... and a promotion'
quietly pagefs pg stop dev --mode immediate

# ---- a running original --------------------------------------------------------------------------

sql "$port" 'alter system reset all' && sql "$port" 'select pg_reload_conf()' >/dev/null
sql "$port" "select pg_create_logical_replication_slot('rows', 'pgoutput')" >/dev/null
like "$(images)" '^kept: .*slot rows' 'the setting stays on for a logical slot'
quietly sql "$port" "select pg_drop_replication_slot('rows')"
says 'now off.*keeps running' 'it is applied to a running server' \
    pagefs pg tune --apply --ignore torn-pages
is "$(has "$port")" "$tuned" '... and the server has the values at once'

quietly pagefs pg replica main --port "$replica_port" &&
    adopt_server main-replica && wait_for 60 senders_are 1 || bail 'no replica'
like "$(images)" '^kept: .*replica main-replica' 'a replica of pagefs is no danger'
quietly pagefs pg stop main-replica --mode immediate && wait_for 60 senders_are 0

# The mount would turn a value of ALTER SYSTEM on by itself.
echo 'full_page_writes = off' >>"$data/postgresql.conf"
sql "$port" 'alter system reset full_page_writes' && quietly sql "$port" 'select pg_reload_conf()'
mkdir "$T/wal"
spawn "$PGBIN/pg_receivewal" -p "$port" -D "$T/wal" --no-loop 2>/dev/null
receiver=$!
wait_for 60 senders_are 1 || bail 'no receiver'
status_like 'UNSAFE +full_page_writes is off on main: pg_receivewal' 'another receiver is'
postmaster=$(head -n1 "$data/postmaster.pid")
kill -STOP "$postmaster"
says "couldn't be checked in time" "status doesn't wait for a server that hangs" pagefs status
kill -CONT "$postmaster"
says 'now on.*new base backup' 'it is taken back' pagefs pg tune --apply
is "$(has "$port")" 'on off off 32 10ms' '... alone'
end_process KILL "$receiver" && wait_for 60 senders_are 0

sql "$port" 'alter system reset full_page_writes'
sed -i /^full_page_writes/d "$data/postgresql.conf"
mkdir "$T/outside" && chown postgres "$T/outside"
sql "$port" "create tablespace outside location '$T/outside'"
like "$(images)" '^kept: pg_tblspc/[0-9]+ is outside this branch' 'a tablespace elsewhere'
sql "$port" 'drop tablespace outside'
sql "$port" 'alter system set full_page_writes = off'
quietly pagefs pg stop main
tells 0 'warning: full_page_writes is off, but its WAL is archived' 'a start with an archive' \
    pagefs pg start main --set archive_mode=on
adopt_server main && quietly pagefs pg stop main
like "$(images)" '^kept: its WAL is archived' '... which still counts when it is stopped'
rm "$data/postmaster.opts"
sed -i "/^full_page_writes/s/'on' /'off'/" "$data/postgresql.auto.conf"

# ---- elsewhere -----------------------------------------------------------------------------------

ok 'export' pagefs export main "$T/plain" --original
is "$(grep -v '^#' "$T/plain/data/postgresql.auto.conf" | xargs)" 'full_page_writes = on' \
    '... takes the settings back'

sed -i /full_page_writes/d "$data/postgresql.auto.conf"
export PG_CLUSTER_CONF_ROOT=$T/etc
etc=$T/etc/$PGMAJOR/main
mkdir -p "$etc" && mv "$data"/{postgresql,pg_hba,pg_ident}.conf "$etc"
echo "data_directory = '$data'" >>"$etc/postgresql.conf"
like "$(images)" '^slow' "Debian's layout"
echo 'full_page_writes = on' >>"$etc/postgresql.conf"
like "$(images)" "^kept: set by $etc/postgresql.conf:[0-9]+" '... with a choice of the user'

mount_in=(setpriv --bounding-set -sys_ptrace)
umount_vol "$m" && mount_vol "$v" "$m" || bail 'no mount'
like "$(images)" "^kept: the mount may not read the server's memory" 'a mount without that right'

done_testing
