#!/bin/bash
# The commands of docs/guides/growing.md, under load and with a ledger of acknowledged commits. The
# cluster's three hosts are processes on this machine.
# tier: full
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../examples.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../bucket.sh"
. "$(dirname "$0")/../../ledger.sh"
need_postgres
need_helpers
need pg_createcluster pagefs-safekeeper pagefs-pageserver rsync
for dir in /etc /var/lib /var/log /run; do hide $dir/postgresql 1777 || bail "no $dir"; done
export PG_CLUSTER_CONF_ROOT=/etc/postgresql # which keeps them away from systemd
bucket_up
cd "$T" && mkdir srv || bail 'no directory'

port=$(free_ports 3)
guide() {
    examples docs/guides/growing.md "$1" |
        sed "s,/srv/,$T/srv/,g; s,s3://bucket,s3://plain,; s,/15/,/$PGMAJOR/," | bash -e
}
check() { # NAME DATA
    ledger_check "$1"
    adopt "$(head -n1 "$2/postmaster.pid")"
    is "$(ledger_ask "select current_setting('data_directory'), current_setting('work_mem')")" \
        "$2|5MB" '... in its new place, with its settings'
}
load() { while true; do "$PGBIN/pgbench" -n -c2 -R50 -T600 "$ledger_to"; sleep 0.1; done; }

quietly pg_createcluster -p "$port" -o work_mem=5MB -o shared_buffers=32MB -o ssl=off \
    "$PGMAJOR" main --start -- -N -A trust --wal-segsize=1 || bail 'no Debian cluster'
adopt "$(head -n1 "/var/lib/postgresql/$PGMAJOR/main/postmaster.pid")"
ledger_open "host=127.0.0.1,127.0.0.1 port=$port,$((port + 1)) target_session_attrs=read-write" &&
    quietly "$PGBIN/pgbench" -iq -s2 "$ledger_to" || bail 'no data'
spawn load
loader=$!

ok 'into a directory' guide 1
check '... directory' "$T/srv/main/data"
says "Moved.*mounted on $T/srv/main" 'into a bucket' guide 2
check '... bucket' "$T/srv/main/data"

# ---- the cluster ---------------------------------------------------------------------------------

at=127.0.0.1:$(free_port)
certificates && quietly pagefs cert pageserver "$certs" ps '*' 127.0.0.1 || bail 'no certificates'
for i in 1 2 3; do
    sk_make "$i" "127.0.0.1:$(free_port)" && sk_start "$i" --reserve 64M || bail 'no safekeeper'
done
printf '%s\n' "cluster = pagefs://$at" "ca = $certs/ca.pem" "cert = $certs/ps.pem" \
    "key = $certs/ps.key" >"$T/client.conf"
export PAGEFS_CLIENT_CONF=$T/client.conf
spawn pagefs-pageserver --volumes s3://plain/volumes --listen "$at" \
    -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key,local=$T/ps"
wait_for 60 pagefs volume list || bail 'no pageserver'

# A host sees neither this machine's /etc/postgresql nor its mounts. Like its unit, this restarts.
keep_agent() { # HOST PORT
    mkdir "$T/srv/$1"
    until test -e "$T/$1.stop"; do
        "${own_mounts[@]}" sh -c 'mount -t tmpfs none /etc/postgresql && exec "$@"' _ \
            pagefs ha run "pagefs://$at/shop" "$T/srv/$1" --node "$1" --initdb --timeout 20s \
            --set "port=$2" -o "local=$T/$1.state" &
        echo $! >"$T/$1.pid"
        wait
        sleep 0.2
    done
}
stop_agent() { touch "$T/$1.stop" && end_process TERM "$(<"$T/$1.pid")"; }
role_is() { pagefs ha status "$T/srv/$1" | grep "$2"; }
spawn keep_agent db1 "$port"
says "cluster's volume shop" 'into a cluster' guide 3
ledger_check '... cluster'
spawn keep_agent db2 $((port + 1))
ok '... a second host becomes a standby' wait_for 120 role_is db2 'standby, streaming'
adopt "$(<"$T/db1.pid")" "$(<"$T/db2.pid")"
ok '... and takes over' nsenter -m -t "$(<"$T/db1.pid")" pagefs ha switch-over "$T/srv/db1"
ledger_check '... after a switch-over'
is "$(ledger_ask 'show work_mem')" 5MB '... with the settings from /etc/postgresql'
ok '... and the Debian cluster can be dropped' pg_dropcluster "$PGMAJOR" main

# ---- the way back --------------------------------------------------------------------------------

spawn guide 4
leaving=$!
wait_for 120 grep 'copy has caught up' "$T/spawn.$leaving.log"
stop_agent db1 && stop_agent db2
ok 'out of the cluster' wait "$leaving" || diag "$(<"$T/spawn.$leaving.log")"
check '... directory again' "$T/srv/small/data"

ok 'back to a plain Postgres' guide 5
check '... plain again' "$T/srv/plain/data"
ledger_close && end_process KILL "$loader" $(pgrep -P "$loader")
export PGHOST=127.0.0.1
outputs "... and pgbench's sums agree" t tpcb_adds_up "$port"
ledger_ask 'create extension amcheck'
ok '... and its tables and indexes are intact' \
    "$PGBIN/pg_amcheck" -p "$port" --heapallindexed postgres
pg_stop "$T/srv/plain/data"
done_testing
