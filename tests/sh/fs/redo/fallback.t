#!/bin/bash
# tier: full
# postgres: each version
# A lazy start that fails falls back on plain recovery, says so, and loses nothing.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
has_lazy_redo || skip_all 'lazy redo is for Postgres 14 to 19'
port=$(free_port) said='lazy start has failed.*loses nothing'
export PAGEFS_VOLUME=$T/v PAGEFS_LAZY_REDO=always
mkvol "$T/v" && mount_vol "$T/v" "$m" && pg_init "$data" -N && pg_start "$data" "$port" &&
    sql "$port" 'create table t as select generate_series(1, 1000) n' &&
    quietly pagefs snapshot create filled && sql "$port" 'insert into t values (0)' &&
    pg_stop "$data" immediate || bail 'no cluster'
sum='select sum(n) from t'
remount() { umount_vol "$m" && PAGEFS_FAILPOINT=$1 mount_vol "$T/v" "$m" || bail 'no mount'; }

remount redo-skeleton:1:fail # the server ends during its replay
tells 0 "^500500.*$said" 'psql falls back' pagefs psql main -XAtc "$sum"
fails 125 'did not start' '... unless lazy redo is required' \
    pagefs psql --set pagefs.lazy_redo=require main -XAtc "$sum"
is "$(pagefs bisect --since filled 'select count(*) from t' 2>&1 | grep -c "$said")" 1 \
    'bisect says so once for all its servers'

quietly pagefs branch create copy
PAGEFS_PID_FILE=$T/pid tells 0 "$said" 'pg start falls back' pagefs pg start copy --port "$port"
server=$(head -n1 "$m/branches/copy/data/postmaster.pid")
adopt "$server"
is "$(<"$T/pid")" "$server" '... and names the second server to systemd'
outputs '... with all rows' 500500 sql "$port" "$sum"
ok '... and leaves no lazy recovery to check' test ! -e "$m/branches/copy/data/pagefs.lazy"
quietly pagefs pg stop copy --mode immediate

gateway_start --volume "$m" || bail 'no gateway'
url=$(pagefs db create dev)
outputs "a gateway's database falls back" 500500 at "$url" "$sum"
like "$(<"$gateway_log")" "$said" '... and its log says so'
gateway_stop
unset PAGEFS_URL

remount redo-claimed:1:fail # the mount gives up when it has changed the files
tells 0 "^500500.*$said" 'psql falls back after a failed claim' pagefs psql main -XAtc "$sum"

# Recovery begins by opening this file, and nobody writes to the pipe.
origins=$data/pg_logical/replorigin_checkpoint
remount '' && rm "$origins" && as_postgres mkfifo "$origins" && gateway_start --volume "$m" ||
    bail 'no gateway'
spawn pagefs db create stalled
wait_for 60 test -s "$m/branches/stalled/data/pagefs.lazy"
kill "$gateway_pid"
ok "a gateway that is told to end doesn't wait for a lazy start" wait_for 60 ended "$gateway_pid"
done_testing
