#!/bin/bash
# tier: integration
# pg upgrade on a mount of a served volume, without an agent, and with the role compute.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_two_postgres 15 17
data=$T/m/data port=$(free_port)
served_up && quietly pagefs cert volume "$certs" compute '*' --role compute || bail 'no volume'
certificate=ca=$certs/ca.pem,cert=$certs/compute.pem,key=$certs/compute.key
export PAGEFS_VOLUME=$T/m
elsewhere m branch=main && pg_init "$data" -N --wal-segsize=1 &&
    quietly pagefs pg start main -p "$port" || bail 'no server'
sql "$port" 'create table acked (n int)'
writer_start "$port"
place() { echo "$(sql "$port" 'show data_directory') $(<"$data/PG_VERSION")"; }

says 'has Postgres 17' 'the upgrade' pagefs pg upgrade main
writer_goes_on
is "$(place) $(lost "$port")" "$data 17 0" '... keeps the data directory, and all commits'

PAGEFS_FAILPOINT=ha-sealed run pagefs pg upgrade main --rollback --ignore commits
is "$code" 137 'going back is killed just before the name moves'
ok '... and a start completes it' pagefs pg start main -p "$port"
writer_goes_on
is "$(place)" "$data 15" '... in the same directory'
quietly pagefs pg stop main && umount_vol "$T/m"
done_testing
