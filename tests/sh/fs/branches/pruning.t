#!/bin/bash
# tier: full
# A restore leaves a deleted branch below main. What main can no longer read of it is freed: in the
# background, by gc, and although the daemon is killed meanwhile. After fifty restores, a volume is
# about as large as one that had none, and a read searches about as many layers.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq

main=$T/m/branches/main
export PAGEFS_VOLUME=$T/m

up() { mount_vol "$1" "$T/m" -o flush_journal=1M || bail 'no mount'; }
new_volume() { mkvol "$1" && up "$1" && quietly pagefs retention --time 0 || bail 'no volume'; }
restore() {
    quietly pagefs branch restore main --to main --keep-as old && quietly pagefs branch delete old
}
stored_kib() { du -sk "$1/branches" | cut -f1; }
is_below() { test "$(stored_kib "$1")" -lt "$2"; }

# ---- fifty restores ------------------------------------------------------------------------------

# Between two restores, a table is replaced, and 64 of another table's 2,048 pages are overwritten
# and 64 updated in place.
work() {
    head -c 2M /dev/urandom >"$main/table$1" && rm -f "$main/table$(($1 - 1))" &&
        dd if=/dev/urandom of="$main/large" bs=8k count=64 seek=$(($1 * 197 % 1984)) \
            conv=notrunc status=none || return
    for ((page = $1 * 7 % 32; page < 2048; page += 32)); do
        dd if=/dev/urandom of="$main/large" bs=64 count=1 seek=$((page * 128 + $1)) \
            conv=notrunc status=none || return
    done
}
store_stats() {
    pagefs status --json | jq -ce ".branches[] | select(.name == \"main\").store | $1"
}
has_short_chain() { ls "$main" && store_stats '.stores <= 8'; }

# measure NAME COMMAND: the command follows each round of work.
declare -A kib layer_kib layers
measure() {
    local sums before
    new_volume "$T/$1"
    head -c 16M /dev/urandom >"$main/large"
    for i in {1..50}; do work "$i" && "$2" || bail "round $i has failed"; done
    work 51 && wait_for 120 has_short_chain || bail 'the chain stays long'
    sums=$(cat "$main"/* | md5sum)
    ok "$1: gc" quietly pagefs gc
    umount_vol "$T/m"
    kib[$1]=$(stored_kib "$T/$1")
    layer_kib[$1]=$(($(cat "$T/$1"/branches/*/layers/* | wc -c) / 1024))
    ok '... nothing is damaged' quietly pagefs check "$T/$1"
    up "$T/$1"
    ls -l "$main" >/dev/null
    before=$(store_stats .layers_touched)
    is "$(cat "$main"/* | md5sum)" "$sums" '... the files are the same'
    layers[$1]=$(store_stats "[[.layers_touched, $before] | transpose[] | .[0] - .[1]] |
        100 * ([to_entries[] | .key * .value] | add) / add | round")
    diag "$1: ${kib[$1]} KiB, ${layer_kib[$1]} KiB of layers, $(store_stats .stores) stores," \
        "${layers[$1]} layers searched for 100 reads"
    umount_vol "$T/m"
}
measure never true
measure fifty restore
ok 'fifty restores take at most a fifth more layers' \
    test "${layer_kib[fifty]}" -le $((layer_kib[never] * 6 / 5))
ok '... and of the disk' test "${kib[fifty]}" -le $((kib[never] * 6 / 5))
ok '... and a read searches fewer than two layers' test "${layers[fifty]}" -lt 200

# ---- killed, and in the background ---------------------------------------------------------------

v=$T/volume
new_volume "$v"
head -c 40M /dev/urandom >"$main/dropped" && seq 500000 >"$main/kept" && restore &&
    rm "$main/dropped" && head -c 2M /dev/urandom >"$main/later" || bail 'no restore'
sums=$(cat "$main"/* | md5sum)
umount_vol "$T/m"
cp -a "$v" "$T/again"

for step in prune-stamped prune-fork-recorded prune-layer-made; do
    PAGEFS_FAILPOINT=$step up "$v"
    pagefs gc >/dev/null 2>&1
    ok "$step: the daemon kills itself there" wait_for 60 ended "$(daemon_pid "$v")"
    umount_vol "$T/m"
    ok '... nothing is damaged' quietly pagefs check "$v"
done
up "$v"
ok 'then gc frees the dropped file' quietly pagefs gc
ok '... from the disk' is_below "$v" 25000
is "$(cat "$main"/* | md5sum)" "$sums" '... and the others are the same'
umount_vol "$T/m"

up "$T/again"
exec 3<"$main/kept"
ok 'without gc, it is freed in the background' wait_for 240 is_below "$T/again" 25000
exec 3<&-
is "$(cat "$main"/* | md5sum)" "$sums" '... and the others are the same'
umount_vol "$T/m"

done_testing
