#!/bin/bash
# tier: quick
# sanitizers: address
# Postgres under load keeps every commit that its clients saw acknowledged through a power cut.
. "$(dirname "$0")/../../lib.sh"
need_postgres
. "$(dirname "$0")/power.sh"
. "$(dirname "$0")/../../bank.sh"

v=$disk/volume m=$T/m data=$T/m/data port=$(free_port)
start() { pg_start "$data" "$port" "${settings[@]}" "$@" || bail 'no server'; }

mkvol "$v" && mount_vol "$v" "$m" -o branch=main && pg_init "$data" -N || bail 'no cluster'
for method in fdatasync open_datasync; do
    test $method = fdatasync || quietly pagefs settings -V "$m" direct_io=yes
    start "wal_sync_method=$method"
    test "$life" != 0 || bank_make || bail 'no bank'
    bank_open || bail 'no load'
    quietly sql "$port" checkpoint
    wait_for 120 more_acked $(($(acked) + 100))

    server=$(head -n1 "$data/postmaster.pid")
    cut_power "${daemon_of[$m]}"
    pg_kill9 "$server"
    bank_close
    umount_vol "$m"

    mount_vol "$v" "$m" -o branch=main || bail 'no mount'
    start
    no_money_lost "$method"
    all_moves_there "$method"
    pg_stop "$data"
done
umount_vol "$m"
says ': clean' 'the volume is whole' pagefs check "$v"
done_testing
