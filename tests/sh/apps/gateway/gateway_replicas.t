#!/bin/bash
# tier: full
# Who gets a URL for replicas, who can log in there, and what production notices of them.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
. "$(dirname "$0")/../../gateway_replicas_lib.sh"

make_production 'hot_standby_feedback = on' 'archive_mode = always' "archive_command = 'true'"
primary "create role files login password 'secret' in role pg_read_server_files;
    create extension dblink"
create() { pagefs db create ro --replicas "$@"; }

gateway_start --volume "shop=$m" || bail 'no gateway'
fails 1 'max-replicas' 'the operator has to allow replicas' create 1 --role reader
gateway_stop
gateway_start --volume "shop=$m" --max-replicas 5 --max-servers 9 || bail 'no gateway'
confined=$(pagefs token create ci --volume shop --subtree main)
as_ci() { PAGEFS_TOKEN=$confined "$@"; }
fails 1 'whole volume' 'a confined token gets none' as_ci create 1 --role reader
fails 1 'with --role' 'they need a role' create 1
fails 1 'is a superuser' '... that is no superuser' create 1 --role postgres
fails 1 'pg_read_server_files' '... and reads no files' create 1 --role files
fails 1 "can't have --mask" 'a mask is refused' create 1 --role reader --mask - <<<'select 1'
quietly pagefs -V "$m" branch create still
fails 1 'no server runs' 'the source has to run' create 1 --role reader --from still
quietly pagefs -V "$m" branch delete still
is "$(names)/$(branches)" /main 'refusals leave nothing'

url=$(create 2 --role reader --set work_mem=7MB --set max_connections=10) || bail 'no replicas'
outputs 'the same request gives the same URL' "$url" create 2 --role reader
fails 1 'with replicas' '... and one for a copy fails' pagefs db create ro
fails 1 'consists of replicas' 'there is nothing to reset' pagefs db reset ro
fails 1 'no database' "a confined token doesn't get the URL" as_ci pagefs db url ro
outputs '... nor see it' '' as_ci names
wait_for 60 has_members 'serving serving'
fails 1 "gateway's replicas" "a replica's branch is no database" \
    pagefs db delete "$(members serving | head -n1)"
primary 'update t set n = 2'
outputs 'a replica streams, and has its size' '2|t|7MB' \
    latest "select n, pg_is_in_recovery(), current_setting('work_mem') from t"
PGPASSWORD=wrong fails 2 'password authentication' 'the password is checked' at "$url" 'table t'
fails 2 'password authentication' 'no other role gets in' at "${url/.reader/.files}" 'table t'
fails 2 'pg_hba' '... and no other database is open' at "${url/\/shop/\/postgres}" 'select 1'
fails 1 'Connection refused' 'a replica has no network' \
    at "$url" "select dblink_connect('host=127.0.0.1 port=$port password=secret')"

primary "alter system set synchronous_standby_names = '*'"
quietly primary 'select pg_reload_conf(), pg_switch_wal()'
quietly latest 'table t'
outputs 'no replica confirms commits, or holds back VACUUM' '2|0|0' primary \
    "select count(write_lsn), count(flush_lsn), count(backend_xmin) from pg_stat_replication"
outputs '... or has a slot' '' primary 'table pg_replication_slots'
outputs '... or archives' off at "$url" 'show archive_mode'
primary 'alter system reset synchronous_standby_names' && quietly primary 'select pg_reload_conf()'

fails 1 'raise it to 11' 'production keeps WAL senders' pagefs db set ro --replicas 5
quietly pagefs db set ro --replicas 1 --set work_mem=9MB
is_resized() { has_members serving && test "$(at "$url" 'show work_mem')" = 9MB; }
ok 'number and size can be changed' wait_for 60 is_resized
ok '... and the log says why a replica went' grep "of 'ro' is retired: " "$gateway_log"

old=$(members serving)
primary 'grant execute on function pg_read_file(text) to reader'
ok 'a role that gains too much loses its replicas' wait_for 30 has_no_branch "$old"
like "$(field ro error)" 'may call pg_read_file' '... and the list says why'
quietly pagefs db delete ro
is "$(names)/$(branches)" /main 'deleting leaves nothing'
gateway_stop
done_testing
