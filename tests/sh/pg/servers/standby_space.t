#!/bin/bash
# tier: full
# Commits may wait for a standby, so copies don't take its space, and it grows with its primary.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_namespace
need_postgres
need jq

V=$T/disk/v M=$T/m B=$T/m/branches port=$(free_port) second=$(free_port)
export PAGEFS_VOLUME=$V
noise() { dd if=/dev/urandom of="$1" bs=1M count="$2" conv=fsync status=none; } # FILE MiB
refuses() { [[ $(dd if=/dev/zero of="$1/probe" count=1 2>&1) == *'quota exceeded'* ]]; }
size() { df -m --output=size "$1" | tail -n1 | xargs; }
standbys() { json_of '[.branches[] | select(.standby).name]' pagefs branch list; }
adopt_server() { adopt "$(head -n1 "$B/$1/pg/postmaster.pid")"; }

mkdir "$T/disk" && mount -t tmpfs -o size=320M tmpfs "$T/disk" && mkvol "$V" &&
    mount_vol "$V" "$M" && pg_init "$B/main/pg" -N --wal-segsize=1 && mkdir "$B/job" &&
    quietly pagefs branch set main --capacity 100M &&
    quietly pagefs pg start main -p "$port" && adopt_server main &&
    quietly pagefs pg replica main -p "$second" && adopt_server main-replica || bail 'no servers'
outputs 'a replica is recorded as a standby' '["main-replica"]' standbys

quietly pagefs branch set main --capacity 120M
outputs '... and grows with its primary' 120 size "$B/main-replica"

quietly pagefs gc && noise "$B/job/f" 30 && quietly pagefs settings quota_bytes=24M
ok "a copy uses up the volume's quota" wait_for 120 refuses "$B/job"
is "$(json_of '[.branches[] | select(.over_quota).name]' pagefs branch list)" '["job"]' \
    '... which stops only the copy'
ok '... not the standby' noise "$B/main-replica/f" 1
quietly pagefs settings quota_bytes=none
wait_for 120 noise "$B/job/g" 1

fails 1 'No space left' 'a copy fills the disk' noise "$B/job/g" 320
mkdir "$B/repair" && quietly pagefs branch set repair --purpose scratch
ok '... but leaves room for a repair' noise "$B/repair/g" 2
ok '... and for the standby' noise "$B/main-replica/g" 6
mount -o remount,size=600M "$T/disk"

ok 'a promotion' pagefs pg promote main-replica -p "$port"
adopt_server main
outputs '... ends that role' '[]' standbys
outputs '... and keeps the capacity' 120 size "$B/main"
quietly pagefs pg stop main
umount_vol "$M"
done_testing
