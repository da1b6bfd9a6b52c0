#!/bin/bash
# tier: full
# long: yes
# Wherever a cluster has come from, and whichever limit copies have reached, its owner can repair
# it.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
need_namespace

V=$T/disk/v B=$m/branches own=$(free_port)
source_url=postgresql://postgres:$secret@127.0.0.1:$port/postgres
items='create table item (id int primary key); insert into item select generate_series(1, 10)'
production 'max_slot_wal_keep_size = 1GB'
sql "$port" "alter role postgres password '$secret'"
mkdir "$T/disk"

# ---- origins: each sets $live to the port of the server that makes the mistakes ------------------

adopt_server() { adopt "$(head -n1 "$B/main/data/postmaster.pid")"; }
start() {
    live=$own on=()
    echo 'local all all trust' >"$B/main/data/pg_hba.conf"
    pagefs pg start main --original -p "$own" --set "unix_socket_directories=$PGSOCKETS" \
        --set archive_mode=off && adopt_server
}
from_initdb() { pg_init "$B/main/data" -N --wal-segsize=1 && start && sql "$own" "$items"; }
from_import() { pagefs import "$T/plain/base" "$m" && start; }
from_dump() {
    "$PGBIN/pg_dump" -p "$port" -t item >"$T/dump.sql" && pagefs import "$T/dump.sql" "$m" && start
}
from_follower() {
    live=$port on=(--on "$source_url")
    pagefs follow "$source_url" "$m" && adopt "$(jq .pid "$V/follower")"
}

# ---- limits --------------------------------------------------------------------------------------

is_over() { [[ $(dd if=/dev/zero of="$B/job/more" count=1 2>&1) == *'quota exceeded'* ]]; }
room() { df -m --output=avail "$B/job" | tail -n1; }
fill() { fallocate -l "$(($(room) + 2))M" "$(mktemp -p "$T/disk")" && test "$(room)" -eq 0; }
reach_disk() { wait_for 120 fill; } # a merge may free space meanwhile
reach_quota() {
    pagefs settings quota_bytes=120M && pagefs settings branch_quota_bytes=64K &&
        wait_for 120 is_over
}
reach_count() { pagefs settings max_branches=2 && ! mkdir "$B/another"; }
# The volume is made at the end of the ids that older versions have.
reach_ids() { test "$(json_of '[.branches[].id] | max' pagefs branch list)" = 262143; }

# ---- repairs -------------------------------------------------------------------------------------

rows() { sql "$live" "select count(*) from $1"; }

repairs() {
    local origin=$1 what="$1, at ${*:2}" limit xid
    mount -t tmpfs -o size=1600M tmpfs "$T/disk" && mkvol "$V" || bail 'no volume'
    [[ $what != *ids* ]] || age_volume "$V" 262143
    mount_vol "$V" "$m" && quietly "from_$origin" && mkdir "$B/job" || bail "$what: no cluster"
    head -c 121M /dev/urandom >"$B/job/f" && quietly pagefs gc
    for limit in "${@:2}"; do quietly "reach_$limit" || bail "$what: $limit isn't reached"; done
    xid=$(sql "$live" 'begin; delete from item; select txid_current(); commit')
    test "$origin" != follower || catches_up

    outputs "$what: psql" 10 at "main@before-xid:$xid" 'select count(*) from item'
    quietly pagefs undo "$xid" --apply "${on[@]}"
    outputs '... undo' 10 rows item
    quietly pagefs pg recover "main@before-xid:$xid" --table item --as "saved$xid" "${on[@]}"
    outputs '... recover' 10 rows "saved$xid"
    if test "$origin" = follower; then
        fails 1 'follows another server' '... no restore' \
            pagefs branch restore main --to "main@xid:$xid" --restart
        ok '... so it goes on following' catches_up
        quietly pagefs follow --pause "$m"
        fails 1 'follows another server' '... and no rename' pagefs branch rename main other
        quietly pagefs unfollow "$m"
    else
        quietly pagefs branch restore main --to "main@xid:$xid" --restart && adopt_server
        outputs '... restore' 0 rows item
        quietly pagefs pg stop main
    fi
    ok '... rename' pagefs branch rename main other
    umount_vol "$m" && umount "$T/disk"
}

for origin in initdb import dump follower; do
    repairs "$origin" ids quota disk count
    for limit in ids quota disk count; do repairs "$origin" "$limit"; done
done
done_testing
