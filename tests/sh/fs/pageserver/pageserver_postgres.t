#!/bin/bash
# tier: full
# Postgres on a mount elsewhere, which has nothing but the address of a pageserver, while that, and
# safekeepers, are killed and started again: no error reaches Postgres. Then the mount itself is
# killed and its directory lost: on another, nothing that was acknowledged is missing.
#
#     FAULT_SECONDS=20   how long there is trouble; minutes show more
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../bank.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver jq setpriv

choose_seed
fault_seconds=${FAULT_SECONDS:-20}
port=$(free_port)

goes_on() { wait_for 120 more_acked $(($(acked) + 20)); }

ok 'safekeepers and a pageserver' served_up || bail 'nothing to test'
# Small memtables: they are given up as the pageserver has them, and read from there.
here() { elsewhere "$1" branch=main,memtable=2,flush_journal=16,block_cache=8; }
ok 'a mount elsewhere' here m1 || bail "$(tail -n5 "$T/m1.log")"
ok '... holds a cluster' pg_init "$T/m1" --data-checksums || bail 'no cluster'
ok '... which starts' pg_start "$T/m1" "$port" "${settings[@]}" || bail 'no server'
bank_make || bail 'no tables'

# ---- servers die ---------------------------------------------------------------------------------

# Without a pageserver, what must be read from it waits, and perhaps all of Postgres with it.
trouble() {
    local i=$((RANDOM % 3 + 1))
    case $((RANDOM % 4)) in
    0) ps_kill && sleep 2 && ps_start && goes_on ;;
    1) sk_kill "$i" && goes_on && sk_start "$i" --reserve 64M ;;
    2) kill -STOP "$ps_pid" && sleep 2 && kill -CONT "$ps_pid" && goes_on ;;
    3) ps_kill && sk_kill "$i" && sleep 2 && ps_start && goes_on && sk_start "$i" --reserve 64M ;;
    esac
}
lives=0
for m in m1 m2 m3; do
    ok "$m: money moves" bank_open || bail "$(<"$T/pgbench.log")"
    end=$((SECONDS + fault_seconds / 3)) troubles=0
    while ((SECONDS < end)) && load_runs >"$T/.out"; do
        trouble || { fail 'it goes on' && break; }
        troubles=$((troubles + 1))
    done
    ok '... and goes on' goes_on
    ok "... without an error, after $troubles troubles" load_runs ||
        diag "$(tail -n5 "$T/pgbench.log" "$T/$m.log")"
    unlike "$(<"$PGLOGS/$port.log")" 'PANIC|ERROR: .*(read|write|sync)' '... in Postgres neither'

    # ---- the machine dies ------------------------------------------------------------------------

    lives=$((lives + 1)) next=m$((lives + 1))
    server=$(head -n1 "$T/$m/postmaster.pid")
    end_process KILL "${daemon_of[$T/$m]}"
    pg_kill9 "$server"
    wait "$load"
    umount_vol "$T/$m"
    rm -r "$T/$m".state.ro-*
    rm "$PGLOGS/$port.log"
    ok "$m is lost: $next" here "$next" || bail "$(tail -n5 "$T/$next.log")"
    ok '... Postgres recovers' pg_start "$T/$next" "$port" "${settings[@]}" || bail 'it is lost'
    no_money_lost "$next"
    all_moves_there "$next"
done

# ---- copies and the past, from any machine -------------------------------------------------------

ok 'a machine that mounts the whole volume' elsewhere other
moves=$(sql "$port" 'select count(*) from moved')
outputs '... asks a copy of what the first one writes' "$moves" \
    pagefs psql -V "$T/other" main -Atc 'select count(*) from moved'
prints 1 "moved is dropped, with $moves rows.* it gets [0-9.]+ writes a" \
    '... rehearses a migration' \
    pagefs rehearse -V "$T/other" --max-lock 1h -- "$PGBIN/psql" -Xc 'drop table moved'
ok '... makes a branch' pagefs branch create -V "$T/other" dev
dev_port=$(free_port)
ok '... and starts a server on it' pagefs pg start -V "$T/other" dev --port "$dev_port"
dev_server=$(head -n1 "$T/other/branches/dev/postmaster.pid")
adopt "$dev_server"

# ---- a writer is fenced while it is paused -------------------------------------------------------

old=$next server=$(head -n1 "$T/$next/postmaster.pid") next=heir
ok 'a second server on the writer, on another branch' pagefs branch create -V "$T/$old" beside
ok '... starts' pagefs pg start -V "$T/$old" beside --port "$(free_port)"
beside=$(head -n1 "$T/$old/.pagefs/branches/beside/postmaster.pid")
adopt "$beside"
kill -STOP "${daemon_of[$T/$old]}"
ok 'the writer is paused, and main taken over' elsewhere $next branch=main,takeover
kill -CONT "${daemon_of[$T/$old]}"
ok '... when it goes on, it stops its server' wait_for 60 grep 'stopped Postgres' "$T/$old.log"
ok '... which ends' wait_for 60 gone "$server"
ok '... unlike the one beside it' alive "$beside"
ok '... and that of another mount' alive "$dev_server"
end_process INT "$beside" "$dev_server"
umount_vol "$T/$old"
umount_vol "$T/other"
ok 'Postgres recovers on the new writer' pg_start "$T/$next" "$port" "${settings[@]}"
all_moves_there $next
ok 'pg_amcheck' amcheck
ok 'Postgres stops' pg_stop "$T/$next"
umount_vol "$T/$next"

# ---- Postgres reads its settings before its first write acquires the branch ----------------------

ok 'main is restored where it is not mounted' pagefs branch restore -V "$v" main --to main@-0s
elsewhere other
mapfile -t shown < <(grep -rl --include=\*.conf 'for a new timeline' "$T/other/branches/main" &&
    find "$T/other/branches/main" -name recovery.signal)
is "${shown[*]##*/}" 'postgresql.auto.conf recovery.signal' '... a reader sees it prepared'
json '[.replication.branches[]] | length' 0 "... but isn't its writer" \
    pagefs status --json "$T/other"
ok '... Postgres starts in branches/' pg_start "$T/other/branches/main" "$port" "${settings[@]}"
is_primary() { test "$(sql "$port" 'select pg_is_in_recovery()')" = f; }
wait_for 60 is_primary
is "$(sql "$port" 'select left(pg_walfile_name(pg_current_wal_lsn()), 8)')" 00000002 \
    '... on a new timeline'
ok '... and stops' pg_stop "$T/other/branches/main"
umount_vol "$T/other"
ok 'the pageserver ends when told to' end_process TERM "$ps_pid"
ok 'the volume is clean' pagefs check "$v"
done_testing
