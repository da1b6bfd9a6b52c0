#!/bin/bash
# tier: full
# The setting light_compression changes the size of new layers, and nothing else.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq

V=$T/v M=$T/m B=$T/m/branches
export PAGEFS_VOLUME=$V
stored() { json_of '.branches[0].unique_bytes' pagefs sizes --branch "$1"; }
store_in() { mkdir "$B/$1" && cp "$T/digits" "$B/$1/f" && quietly pagefs gc; }

head -c 2M /dev/urandom | basenc --base16 >"$T/digits"
mkvol "$V" && mount_vol "$V" "$M" && store_in usual || bail 'no volume'
usual=$(stored usual)
quietly pagefs settings light_compression=yes && store_in light
ok 'light layers are larger' test "$(stored light)" -gt $((usual * 5 / 4))
quietly pagefs settings light_compression=no && store_in again
ok '... until it is turned off' test "$(stored again)" -lt $((usual * 11 / 10))

umount_vol "$M" && mount_vol "$V" "$M"
ok 'they have the same data' cmp "$T/digits" "$B/light/f"
umount_vol "$M"
says ': clean' '... and are whole' pagefs check "$V"
done_testing
