#!/bin/bash
# tier: full
# A monitored mount records its production database, and reports when that can't take commits.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need curl jq

m=$T/m port=$(free_port) metrics=127.0.0.1:$(free_port)
export PAGEFS_VOLUME=$T/v
get() { curl -sSf --noproxy '*' "http://$metrics/$1"; }
has_metric() { get metrics | grep -Fx "$1"; }
state() { pagefs pg production --json | jq -r .state; }
is_in() { test "$(state)" = "$1"; }
becomes() { wait_for 30 is_in "$1"; }
change() { sql "$port" "alter system $1" && quietly sql "$port" 'select pg_reload_conf()'; }
start() {
    quietly pagefs pg start main -D data -p "$port" "$@" || bail 'no server'
    adopt "$(head -n1 "$m/data/postmaster.pid")"
}
stop() { quietly pagefs pg stop main -D data; }
mount_it() { mount_vol "$T/v" "$m" -o "branch=main,supervise,metrics=$metrics"; }
check_now() { quietly pagefs restart "$m"; } # a new process begins with a check

mkvol "$T/v" && mount_it && pg_init "$m/data" -N --wal-segsize=1 || bail 'no cluster'
echo 'port = 1' >>"$m/data/postgresql.conf" # which the command line overrides
is "$(state)" none 'a cluster that has never run is not expected to'
start --copy
fails 1 'no primary runs' "a copy can't be production" pagefs pg production --set
stop && start --original && check_now
ok 'the mount records the original' wait_for 30 has_metric 'pagefs_production_expected 1'
is_shown() { pagefs status | grep '^production the server in .*/data accepts commits'; }
ok '... says status' wait_for 30 is_shown
ok '... and is healthy' get health

change 'set max_connections = 77' && becomes restart
prints 4 'restart to apply max_connections.Restart' 'a setting needs a restart' pagefs pg production
ok '... in the metrics' wait_for 30 has_metric 'pagefs_problems{kind="restart"} 1'
fails 22 503 '... and in /health' get health
change "set synchronous_standby_names = 'gone'"
ok 'commits wait for a standby' becomes no_primary
change 'reset synchronous_standby_names'
sed -i '1i local all all reject' "$m/data/pg_hba.conf" && stop && start
prints 1 "can't be asked.*pg_hba" 'a refused login proves nothing' pagefs pg production
sed -i 1d "$m/data/pg_hba.conf" && stop

ok 'a restore' pagefs branch restore main --to "main@$(now)"
umount_vol "$m" && mount_it
ok 'after that and a reboot, it is missed' \
    wait_for 30 has_metric 'pagefs_problems{kind="production"} 1'
says 'PROBLEM .*production is down.*--retire' '... says status' pagefs status
fails 22 503 '... and /health' get health
ok '... but not that of the process' get 'health?of=process'
says retired 'it is retired' pagefs pg production --retire
ok '... which ends the problem' wait_for 30 get health

start && pg_init "$m/other" -N --wal-segsize=1 && pg_start "$m/other" "$(free_port)"
fails 1 'several servers' 'one of two servers is not guessed' pagefs pg production --set
says 'data accepts commits' '... but chosen' pagefs pg production --set -D data
stop
is "$(state)" absent '... and the other does not stand in for it'
pg_stop "$m/other"

spawn pagefs pg on-request main -D data --listen "$port" --idle 1h
waker=$!
wait_for 60 sql "$port" 'select 1' -h 127.0.0.1 && check_now
ok 'a server that starts on request is forgotten' wait_for 30 test ! -e "$T/v/production"
end_process TERM "$waker"
is "$(state)" none '... and may sleep'
umount_vol "$m"
done_testing
