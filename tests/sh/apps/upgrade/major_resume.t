#!/bin/bash
# tier: integration
# pg upgrade is killed at each step, and running it again finishes the job: the primary, a replica
# and a gateway's replicas come back as they ran.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
need_two_postgres 15 17
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../gateway_replicas_lib.sh"

port=$(free_ports 2) replica=$((port + 1))
pg() { pagefs -V "$m" pg "$@"; }
mkvol "$T/shop" && mount_vol "$T/shop" "$m" && pg_init "$data" -N --wal-segsize=1 &&
    quietly pg start main -p "$port" --set work_mem=5MB || bail 'no server'
sql "$port" "$prices; create table acked (n int primary key)"
quietly pg replica main -p "$replica" --set force_parallel_mode=off || bail 'no replica'
fails 1 'force_parallel_mode.*refuses a --set value of the replica main-replica' \
    "a replica's setting that the new version lacks" pg upgrade main --dry-run
quietly pg stop main-replica && quietly pg start main-replica --set work_mem=3MB

gateway_start --volume "shop=$m" --max-replicas 1 --pg-bindir "$PGBIN" &&
    url=$(pagefs db create ro --replicas 1 --role reader) || bail 'no gateway'
fails 1 'standbys\): .*a gateway that was started with --pg-bindir' \
    'a gateway that is tied to the old programs is an obstacle' pg upgrade main --dry-run
gateway_stop && gateway_start --volume "shop=$m" --max-replicas 1 && quietly pagefs db start ro ||
    bail 'no gateway'

state="select current_setting('server_version_num')::int / 10000, current_setting('work_mem')"
streams() { test "$(sql "$replica" 'select status from pg_stat_wal_receiver')" = streaming; }
# killed_at STEP VERSION [OPTION…]
killed_at() {
    local n
    n=$(sql "$port" 'insert into acked select count(*) from acked returning n + 1' | head -n1)
    PAGEFS_FAILPOINT=$1 run pg upgrade main "${@:3}"
    is "$code" 137 "to Postgres $2, killed at $1" || diag "$err"
    tells 0 "main has Postgres $2 now.*kept as branch main-2" '... and run again' \
        pg upgrade main "${@:3}"
    is "$(sql "$port" "$state") $(sql "$replica" "$state")" "$2|5MB $2|3MB" \
        '... both servers have their ports and settings'
    ok '... the replica streams' wait_for 60 streams
    like "$(latest "$state")" "^$2\\|" "... and so does the gateway's"
    test "$2" = 15 || outputs '... with every commit' "$n" sql "$port" 'select count(*) from acked'
}

killed_at upgrade-stopped 17
killed_at upgrade-prepared 15 --rollback --ignore commits
killed_at ha-sealed 17
killed_at upgrade-renamed 15 --rollback --ignore commits
killed_at upgrade-started 17
killed_at renewal-drafted 15 --rollback --ignore commits
killed_at renewal-named 17
fails 1 'has Postgres 17 already' 'after that, nothing is left to do' pg upgrade main
unlike "$err" earlier '... or to finish'

PAGEFS_FAILPOINT=upgrade-prepared run pg upgrade main --rollback --ignore commits
install -o postgres /dev/null "$data/standby.signal" # the step before the seal
fails 1 "earlier rollback of main hasn't finished: run that again" 'a dry run only tells' \
    pg upgrade main --rollback --dry-run
says 'has Postgres 15 now' 'a kill just before the seal' pg upgrade main --rollback --ignore commits

# A session that hangs keeps the server from stopping.
spawn sql "$port" 'select pg_sleep(600)'
sleeper="select pid from pg_stat_activity where wait_event = 'PgSleep'"
has_sleeper() { backend=$(sql "$port" "$sleeper") && test -n "$backend"; }
wait_for 60 has_sleeper && kill -STOP "$backend"
spawn pagefs -V "$m" pg upgrade main
command=$!
wait_for 240 grep -x stopping "$data/postmaster.pid" && end_process KILL "$command"
spawn pagefs -V "$m" pg upgrade main
command=$!
wait_for 60 grep "hasn't finished" "$T/spawn.$command.log" && kill -CONT "$backend"
ok 'a run just after a kill waits for the shutdown' wait "$command"
outputs '... and finishes the job' '17|5MB' sql "$port" "$state"
quietly pg upgrade main --rollback --ignore commits

quietly pagefs -V "$m" snapshot create held --of main-replica
tells 0 'old replica stays as branch main-replica-2' 'a replica with a snapshot is kept' \
    pg upgrade main
quietly pg stop main-replica && quietly pg start main-replica
outputs 'the new one has its record' '17|3MB' sql "$replica" "$state"

gateway_stop
quietly pg stop main-replica && quietly pg stop main
done_testing
