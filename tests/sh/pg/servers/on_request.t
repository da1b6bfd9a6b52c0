#!/bin/bash
# tier: full
# postgres: each version
# pagefs pg on-request, without systemd; guides.t has its units. In a network of its own, since one
# case listens on more than loopback.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
need_postgres
need setpriv

export PAGEFS_VOLUME=$T/m
networks_up host || skip_all 'needs network namespaces'
mkvol "$T/v" && mount_vol "$T/v" "$T/m" && pg_init "$T/m/branches/main" -N &&
    mkdir "$T/m/branches/dev" || bail 'no cluster'
listens() { in_net host ss -Hltn 'sport = 5440' | grep .; }
serve() {
    spawn nsenter --net="/run/netns/$nets-host" pagefs pg on-request dev --idle 1s --listen "$@"
    id=$!
    wait_for 60 listens
}
ask() { in_net host timeout 120 "$PGBIN/psql" -h 127.0.0.1 -p 5440 -XAtqc "$1"; }
sleeps() { test -z "$(pagefs pg list -H)"; }

fails 1 'which port' 'no socket' pagefs pg on-request dev
fails 1 'no branch' 'no branch' pagefs pg on-request deev -l 5440
fails 1 'dev.*Permission denied. Run this as root' 'a cluster that may not be read is not missing' \
    setpriv --bounding-set -dac_override,-dac_read_search pagefs pg start dev
serve 5440
ok 'nothing runs at first' sleeps
# Send bytes, and wait until the other side hangs up.
# shellcheck disable=SC2016 # for the inner shell
probe() { in_net host bash -c 'exec 3<>/dev/tcp/127.0.0.1/5440 && printf "$0" >&3; cat <&3' "$1"; }
ok 'a connection starts the server' ask 'create table t (n int)'
ok '... and is served among many that send nothing' in_net host "$top/tests/tools/idlers.py" 1000 \
    127.0.0.1:5440 timeout 50 "$PGBIN/psql" -h 127.0.0.1 -p 5440 -Xc 'table t'
ok 'the server stays while one is open' ask 'select pg_sleep(2)'
ok '... and then stops' wait_for 60 sleeps
starts() { grep -c 'runs on it' "$T/spawn.$id.log"; }
before=$(starts)
probe 'GET / HTTP/1.0\r\n\r\n'
probe '\0\0\0\020\004\322\026\056pid.key.'
in_net host bash -c ': </dev/tcp/127.0.0.1/5440'
probe 'x'
is "$(starts)" "$before" 'port checks and cancel requests start nothing'

# feature: autovacuum, background workers
log=$T/m/branches/dev/pagefs-postgres.log
spawn in_net host "$PGBIN/psql" -h 127.0.0.1 -p 5440 -Xc 'select pg_sleep(600)'
holder=$!
own() { sql "$(sed -n 4p "$T/m/branches/dev/postmaster.pid")" "$1"; }
runs() { own "select 1 from pg_stat_activity where query like '$1%'" | grep 1; }
wait_for 60 runs 'select pg_sleep(600)'
is "$(ask "select repeat('x', 4000000)" | wc -c)" 4000001 'much data passes'
own 'alter system set autovacuum_naptime = 1' && own 'select pg_reload_conf()' >"$T/.out"
ok "a statement on the server's own socket keeps it awake" own "select pg_terminate_backend(pid)
    from pg_stat_activity where query = 'select pg_sleep(600)'; select pg_sleep(2)"
wait $holder
# One session, so that the server stays awake until autovacuum has begun.
# shellcheck disable=SC2016 # for the server
in_net host timeout 120 "$PGBIN/psql" -h 127.0.0.1 -p 5440 -Xq -c 'create table slow with
    (autovacuum_vacuum_cost_delay = 20, autovacuum_vacuum_cost_limit = 1,
    log_autovacuum_min_duration = 0) as select generate_series(1, 10000)' \
    -c 'select pg_sleep(1.1)' -c 'do $$ begin while
    pg_stat_get_autovacuum_count($n$slow$n$::regclass) = 0 and not exists (select from
    pg_stat_progress_vacuum where relid = $n$slow$n$::regclass) loop
    perform pg_sleep(0.05), pg_stat_clear_snapshot(); end loop; end $$' >"$T/.out"
ok 'it stops after autovacuum' wait_for 120 sleeps
ok '... which has finished' grep 'automatic vacuum of table.*slow' "$log"
ask 'alter system reset autovacuum_naptime'
# A background worker that waits for a publisher, while pagefs can't log in to ask about it.
spawn nsenter --net="/run/netns/$nets-host" python3 -c 'import signal, socket
listener = socket.create_server(("127.0.0.1", 5441)); signal.pause()'
publisher=$! rules=$T/m/branches/dev/pg_hba.conf
wait_for 60 in_net host bash -c ': </dev/tcp/127.0.0.1/5441'
sed -i '1i local all all reject' "$rules"
in_net host timeout 120 "$PGBIN/psql" -h 127.0.0.1 -p 5440 -Xq -c 'select pg_reload_conf()' \
    -c "create subscription s connection 'host=127.0.0.1 port=5441' publication p
    with (connect = off)" -c 'alter subscription s enable' \
    -c "do 'begin while not exists (select from pg_stat_subscription where pid > 0)
    loop perform pg_sleep(0.05); end loop; end'" \
    >"$T/.out" 2>&1
ok 'a server that cannot be asked about its workers' \
    wait_for 120 grep 'stays up' "$T/spawn.$id.log"
not_ok '... stays up' sleeps
sed -i 1d "$rules" && ask 'alter subscription s disable; select pg_reload_conf()' >"$T/.out"
kill $publisher
clients=()
for n in 1 2 3 4 5; do ask "insert into t values ($n)" & clients+=($!); done
wait "${clients[@]}"
for pause in 0.9 1.0 1.1 1.2; do sleep $pause && ask 'insert into t values (0)'; done
outputs 'no client is lost while it starts or stops' 9 ask 'select count(*) from t'

# shellcheck disable=SC2016 # for the server's shell
ask 'copy t to program $$kill -QUIT $(head -n1 postmaster.pid); sleep 9$$' 2>"$T/.err"
ok 'it is started again after a crash' wait_for 60 ask 'table t'
kill $id
ok 'SIGTERM' wait $id
ok '... stops the server' sleeps

quietly in_net host pagefs pg start dev
adopt "$(head -n1 "$T/m/branches/dev/postmaster.pid")"
serve 5440
fails 2 "wasn't started|error response" 'a server that was started by hand gets no connections' \
    ask 'table t'
quietly pagefs pg stop dev
ok '... but the port works again after it' ask 'table t'
kill $id && wait $id

fails 1 'without TLS.*--insecure' 'an address beyond loopback needs --insecure' \
    in_net host timeout 60 pagefs pg on-request dev --listen '*:5440'
serve '*:5440' --insecure
fails 2 'connection to server' 'other machines are not let in as if they were this one' \
    ask 'table t'
not_ok '... it ends' wait $id
ok '... and says why' grep 'without a password' "$T/spawn.$id.log"
sed -i '/^host/s/trust/scram-sha-256/' "$T/m/branches/dev/pg_hba.conf"
serve '*:5440' --insecure
PGPASSWORD=x fails 2 'password authentication failed' '... with passwords they are' ask 'table t'
kill $id && wait $id
done_testing
