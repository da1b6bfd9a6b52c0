#!/bin/bash
# tier: full
# Random operations on a file against a copy of it in memory, in the cache modes and with several
# page sizes; what they left is there after a kill and after an unmount. FSX_OPERATIONS and
# FSX_SEED make it long or another one.
. "$(dirname "$0")/../../lib.sh"
need_mounts

tool=${PAGEFS_TEST_TOOLS:?is set by the Makefile}/posix_fsx
SEED=${FSX_SEED:-${SEED-}} choose_seed
n=${FSX_OPERATIONS:-1500}
v=$T/v m=$T/m

sums() { (cd "$m" && md5sum f.*); }

for setting in '8k kernel' '4k direct' '64k kernel'; do
    read -r page cache <<<"$setting"
    volume=$v.$page options=branch=main,cache=$cache,memtable=1,flush_journal=4
    mkvol "$volume" --page-size "$page" || bail 'no volume'
    mount_vol "$volume" "$m" -o "$options" || bail 'no mount'
    for size in 20000 300000 3000000; do
        seed=$((seed + 1))
        ok "seed $seed, $size bytes, pages of $page, cache=$cache" \
            "$tool" "$m/f.$size" "$seed" "$n" "$size"
    done
    sync "$m"/f.*
    before=$(sums)
    ok '... and a kill' crash_and_mount "$volume" "$m" -o "$options"
    is "$(sums)" "$before" '... leaves them as they were'
    ok '... and an unmount' umount_vol "$m"
    mount_vol "$volume" "$m" -o branch=main,ro
    is "$(sums)" "$before" '... too'
    umount_vol "$m"
    ok '... and all is in order' pagefs check "$volume"
done

done_testing
