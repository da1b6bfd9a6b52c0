#!/bin/bash
# tier: full
# Neither history, garbage nor copies take the space of a branch's live files.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_namespace
need jq curl

V=$T/v M=$T/m B=$T/m/branches metrics=127.0.0.1:$(free_port)
export PAGEFS_VOLUME=$V
mkvol "$V" && mount_vol "$V" "$M" -o "metrics=$metrics,log=$V.log" || bail 'no mount'
noise() { dd if=/dev/urandom of="$1" bs=1M count="$2" conv=fsync,notrunc status=none; } # FILE MiB
used() { df -m --output=size,used "$1" | tail -n1 | xargs; }
rewrite() { for _ in $(seq "$3"); do noise "$1" "$2" || return; done; } # FILE MiB TIMES
refuses() { [[ $(dd if=/dev/zero of="$1/probe" count=1 2>&1) == *'quota exceeded'* ]]; }

# ---- a capacity ----------------------------------------------------------------------------------

mkdir "$B/disk" && noise "$B/disk/f" 3
says 'capacity 4' 'a branch gets a capacity' pagefs branch set disk --capacity 4M
quietly pagefs snapshot create kept --of disk
ok '... for which history and snapshots are free' rewrite "$B/disk/f" 3 3
fails 1 'No space left' '... but files are not' noise "$B/disk/g" 2
crash_and_mount "$V" "$M" -o "metrics=$metrics,log=$V.log"
fails 1 'No space left' '... also after a crash' noise "$B/disk/g" 2
rm "$B/disk/g" && truncate -s 1500K "$B/disk/f"
outputs 'df shows the files' '4 2' used "$B/disk"
quietly pagefs branch create clone --from disk
outputs '... also those that a copy inherits' '4 2' used "$B/clone"
quietly pagefs branch set clone --capacity 8M
fails 1 'smaller capacity' "a larger copy isn't promoted into it" pagefs branch promote clone
ok 'freed space can be used at once' noise "$B/disk/g" 2

# ---- at a quota ----------------------------------------------------------------------------------

quietly pagefs branch set disk --time 7d --bytes 1M
mkdir "$B/busy" && quietly pagefs branch set busy --quota 4M --bytes 256K
has_waited() { rewrite "$B/busy/f" 1 5 || touch "$T/failed" && grep 'are delayed' "$V.log"; }
ok 'a writer outruns the merges' wait_for 120 has_waited
ok '... and gets no error' test ! -e "$T/failed"
ok '... until there is room' wait_for 120 grep 'writable again' "$V.log"
not_ok '... nor would another writer' grep 'writes fail' "$V.log"
quietly pagefs branch delete busy

is_short() { pagefs status | grep 'PROBLEM.*disk has room for only .* of history'; }
ok 'history that is cut short is a problem' wait_for 120 is_short
ok '... of a healthy mount' curl -fs --noproxy '*' "http://$metrics/health"

mkdir "$B/second" && quietly pagefs branch protect second
quietly pagefs settings quota_bytes=4M
ok "the owner's copies use up the volume's quota" wait_for 120 refuses "$B/clone"
ok '... and the default branch goes on' noise "$B/main/f" 1
ok '... as does a protected one' noise "$B/second/f" 1
quietly pagefs settings quota_bytes=none
mkdir "$B/next" && quietly pagefs branch promote next --keep-as old && noise "$B/old/f" 5
quietly pagefs settings quota_bytes=4M && wait_for 120 refuses "$B/old"
outputs 'the state that production has left is a copy, too' false \
    json_of '.branches[] | select(.default).over_quota' pagefs branch list
quietly pagefs settings quota_bytes=none

# ---- expired history -----------------------------------------------------------------------------

layers_below() {
    pagefs status -j | jq -e ".branches[] | select(.name == \"main\").store.layer_bytes < $1"
}
noise "$B/main/large" 24 && quietly pagefs gc && rm "$B/main/large" && noise "$B/main/f" 1
quietly pagefs branch set main --bytes 64K
quietly pagefs branch set second --quota 1200K # near a quota, horizons move each second
ok 'expired history goes by itself' wait_for 180 layers_below 8e6
umount_vol "$M"
ok '... and the volume is intact' pagefs check "$V"

# ---- a full disk ---------------------------------------------------------------------------------

mkdir "$T/small" && mount -t tmpfs -o size=160M tmpfs "$T/small" && mkvol "$T/small/v" &&
    mount_vol "$T/small/v" "$M" || bail 'no small disk'
mkdir "$B/job"
fails 1 'No space left' 'a copy fills the disk' noise "$B/job/f" 160
ok '... but leaves room for the default branch' noise "$B/main/f" 3
umount_vol "$M"

done_testing
