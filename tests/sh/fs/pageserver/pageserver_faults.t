#!/bin/bash
# tier: full
# long: yes
# A whole cluster, each process in a network of its own, under a Postgres that moves money. Each
# kind of process, and each pair, is killed, paused and cut off; then all pageservers are away for a
# minute. No error reaches Postgres, and nothing that was acknowledged is lost.
#
# Mounts that are killed are in pageserver_postgres.t, owners that hang for so long that they are
# replaced in pageserver_standby.t.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../bank.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver jq setpriv

port=$(free_port)
networks_up sk1 sk2 sk3 a b m || skip_all 'needs network namespaces'
several_up a b || bail 'no volume, or no safekeepers'
several_start a
wait_for 60 serves a 0 || bail "$(<"$T/a.log")"
several_start b
wait_for 60 stands_by b 0 || bail "$(<"$T/b.log")"
mount_in=(nsenter --net="/run/netns/$nets-m")
elsewhere m branch=main,memtable=2,flush_journal=16,nodiskcache,cache=direct || bail 'no mount'
pg_init "$T/m" --data-checksums && pg_start "$T/m" "$port" shared_buffers=1MB && bank_make ||
    bail 'no server'
# More than all caches hold, so that Postgres needs a pageserver all the time.
sql "$port" "create table cold as select i, repeat('x', 1900) from generate_series(1, 10000) i;
    create index on cold (i); checkpoint"
printf '%s\n' '\set i random(1, 10000)' 'SELECT * FROM cold WHERE i = :i' >"$T/cold.sql"
scripts+=(-f "$T/cold.sql@100" --rate 50 --latency-limit 1000)
ok 'money moves' bank_open || bail "$(<"$T/pgbench.log")"

moves() { timeout 120 "$PGBIN/psql" -p "$port" -XAtc 'select count(*) from moved'; }
more_moves() { test "$(moves)" -gt "$1"; }
goes_on() { wait_for 120 more_moves $(($(moves) + 10)) && load_runs; }

# Sets $owner and $standby.
find_roles() {
    local at
    at=$(timeout 20 pagefs cluster status -V "$T/m" --json | jq -er .server.address) || return
    if test "$at" = "${address[a]}"; then owner=a standby=b; else owner=b standby=a; fi
    grep -E 'standing by while|is served at' "$T/$standby.log" | tail -n1 | grep 'standing by'
}
pid_of() {
    case $1 in
    sk?) echo "${sk_pid[${1#sk}]}" ;;
    m) echo "${daemon_of[$T/m]}" ;;
    *) echo "${pid[$1]}" ;;
    esac
}
# harm HOW NAME, heal HOW NAME
harm() {
    case $1 in
    kill) end_process KILL "$(pid_of "$2")" ;;
    pause) hang "$(pid_of "$2")" "$T/store" ;;
    cut) cut_off "$2" ;;
    esac
}
heal() {
    case $1:$2 in
    kill:sk?) sk_start "${2#sk}" --reserve 64M ;;
    kill:*) mv "$T/$2.log" "$T/$2.before" && several_start "$2" ;;
    pause:*) kill -CONT "$(pid_of "$2")" ;;
    cut:*) join_again "$2" ;;
    esac
}
# trouble HOW SECONDS ROLE…
trouble() {
    local how=$1 seconds=$2 names=("${@:3}") name
    names=("${names[@]/owner/$owner}") names=("${names[@]/standby/$standby}")
    for name in "${names[@]}"; do harm "$how" "$name"; done
    sleep "$seconds"
    for name in "${names[@]}"; do heal "$how" "$name"; done
    goes_on && wait_for 120 find_roles
}
give_up() { bail "$(tail -n12 "$T"/{pgbench,m,a,b}.log "$PGLOGS/$port.log")"; }

wait_for 120 find_roles || give_up
for how in kill pause cut; do
    for who in sk1 owner standby m 'sk2 sk3' 'sk2 owner' 'sk3 standby' 'owner standby' \
        'm sk1' 'm owner' 'm standby'; do
        [[ $how:$who != kill:m* ]] || continue
        # shellcheck disable=SC2086 # one or two
        ok "$how $who: Postgres goes on without an error" trouble $how 2 $who || give_up
    done
done
before=$owner served=$(times "$standby" 'is served at')
cut_off "$owner"
ok 'an owner that stays cut off is replaced' wait_for 120 serves "$standby" "$served"
join_again "$owner"
ok '... and stands by when it is back' wait_for 120 find_roles || give_up
is "$standby" "$before" '... for the other'
ok 'all pageservers are away for a minute' trouble kill 61 owner standby || give_up

bank_close
unlike "$(<"$PGLOGS/$port.log")" 'PANIC|ERROR' 'Postgres has seen no error'
pg_kill9 "$(head -n1 "$T/m/postmaster.pid")"
harm kill m
umount_vol "$T/m"
ok 'on a machine that has nothing' elsewhere new branch=main || give_up
ok '... Postgres recovers' pg_start "$T/new" "$port" "${settings[@]}" || give_up
no_money_lost 'there'
all_moves_there 'there'
ok 'pg_amcheck' amcheck
ok 'Postgres stops' pg_stop "$T/new"
umount_vol "$T/new"
done_testing
