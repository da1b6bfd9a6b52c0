#!/bin/bash
# tier: full
# A volume with safekeepers in a bucket: a copy leaves production its share of the pageserver's disk
# and of the mount's, and doesn't stop production's commits after a restore.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver
bucket_up
m=$T/m disk=$T/disk keeper=127.0.0.1:$(free_port) ps_address=127.0.0.1:$(free_port)
copy=$m/.pagefs/branches/copy
small_disk 400
spawn pagefs-safekeeper --id 1 --data-dir "$T/sk" --listen "$keeper" --reserve 16M
wait_for 60 accepts "$keeper" || bail 'no safekeeper'
head -c 300M /dev/urandom >"$T/data"

# ---- the pageserver's disk -----------------------------------------------------------------------

new_volume served
spawn pagefs-pageserver "$s" --listen "$ps_address" \
    -o "safekeepers=$keeper,local=$disk/ps,cache_dir=$T/cache,cache_size=64,flush_journal=16"
ps_pid=$!
wait_for 60 serves "spawn.$ps_pid" 0 && elsewhere m branch=main,nodiskcache || bail 'no mount'
commit "$m/orders" 1
mkdir "$copy" && commit "$copy/orders" 2
has_applied_main() { test "$(du -sm "$disk/ps/branches/1/layers" | cut -f1)" -ge 5; }
store_goes_away
dd if="$T/data" of="$copy/table" bs=1M conv=fsync status=none &
writer=$!
adopt "$writer"
ok "a copy's journal waits on the safekeepers" \
    wait_for 120 grep -q 'the journal waits on the safekeepers' "$T/spawn.$ps_pid.log"
ok '... before the disk is full' test "$(df -m --output=avail "$disk" | tail -n1)" -ge 25
ok '... while production writes' dd if="$T/data" of="$m/table" bs=1M count=9 conv=fsync
ok '... and the pageserver applies that' wait_for 30 has_applied_main
store_returns
ok 'with the bucket, the copy goes on' wait "$writer"
ok '... and the pageserver gets all of it' timeout 180 pagefs snapshot create -V "$m" all --of copy
ok '... unchanged' cmp "$m/.pagefs/snapshots/all/table" "$T/data"
umount_vol "$m"

# ---- a served mount's disk -----------------------------------------------------------------------

mkdir "$T/local"
mount -t tmpfs -o size=800M local "$T/local"
mount.pagefs "pagefs://$ps_address" "$m" -o "branch=main,nodiskcache,local=$T/local/state" ||
    bail 'no mount'
commit "$m/orders" 3 && commit "$copy/orders" 4
fallocate -l $(($(df -m --output=avail "$T/local" | tail -n1) - 150))M "$T/local/others"
copy_is_refused() {
    head -c 4M /dev/zero >>"$T/local/others"
    LC_ALL=C dd if="$T/data" of="$copy/more" bs=1M count=4 2>"$T/refused"
    grep 'No space left' "$T/refused"
}
ok "when other programs fill a mount's disk, a copy is refused" wait_for 120 copy_is_refused
ok '... before production' dd if="$T/data" of="$m/more" bs=1M count=24 conv=fsync
pagefs umount "$m"
ps_kill

# ---- max_upload_lag ------------------------------------------------------------------------------

new_volume restored
on a "$m" -o "branch=main,safekeepers=$keeper,store_max_send=1M,max_upload_lag=1s" ||
    bail 'no mount'
commit "$m/orders" 1 && quietly pagefs snapshot create -V "$m" good
mkdir "$copy" && noise "$copy/table" 120
quietly pagefs snapshot create -V "$m" loaded --of copy
quietly pagefs branch restore -V "$m" main --to good
commit "$m/orders" 2
wait_for 60 home '.lag_seconds >= 3'
ok "after a restore, commits don't wait for a copy's snapshot" \
    timeout 30 dd if=/dev/zero of="$m/orders" count=1 conv=notrunc,fsync
ok '... which is still being uploaded' \
    home '.branches[] | select(.name == "copy") | .lag_bytes > 8e7'
lose a "$m"
done_testing
