#!/bin/bash
# tier: full
# The volumes of one pageserver share its disk: one reserve, one ledger of room, and a volume that
# is full leaves the others writing. Open volumes cost no threads.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver

mkdir "$T/disk"
mount -t tmpfs -o size=160M disk "$T/disk" || skip_all 'needs a tmpfs'
keeper=127.0.0.1:$(free_port) at=127.0.0.1:$(free_port)
spawn pagefs-safekeeper --id 1 --data-dir "$T/sk" --listen "$keeper" --reserve 16M
wait_for 60 accepts "$keeper" || bail 'no safekeeper'

serve() {
    spawn pagefs-pageserver --volumes "$T/disk" --listen "$at" --close-after 1h \
        -o "safekeepers=$keeper"
    ps_pid=$!
    wait_for 60 pagefs volume list -V "pagefs://$at"
}
mount_new() {
    ps_address=$at/$1
    quietly pagefs volume create "pagefs://$ps_address" && elsewhere "$1" branch=main,nodiskcache
}
fill() { dd if="$T/random" of="$1" bs=1M count="$2" conv=fsync status=none; } # FILE MIB
avail_kib() { df -k --output=avail "$1" | awk 'END { print $1 }'; }
avail_is() { test "$(avail_kib "$1")" "$2" "$3"; } # DIR -lt KIB
threads_below() { test "$(awk '/^Threads/ { print $2 }' "/proc/$ps_pid/status")" -lt "$1"; }

head -c 160M /dev/urandom >"$T/random"
serve && mount_new small || bail 'no volumes'
ok 'there is one reserve' wait_for 60 test -s "$T/disk/.reserve"
outputs '... and no other' '' find "$T/disk" -name reserve

before=$(avail_kib "$T/small")
mount_new large || bail 'no second volume'
echo x | dd of="$T/large/first" conv=fsync status=none
ok 'room that one volume has promised is gone for another' \
    wait_for 60 avail_is "$T/small" -lt $((before - 2048))
end_process KILL "$ps_pid"
kill -STOP "$(served_pid large)"
serve && quietly pagefs branch list -V "pagefs://$at/small"
ok '... also after a restart, while it is closed' avail_is "$T/small" -lt $((before - 2048))
kill -CONT "$(served_pid large)"

umount_vol "$T/small" # so that it holds no room from earlier
fails 1 'No space' 'a large volume gets ENOSPC' fill "$T/large/f" 160
ok '... late' test "$(stat -c %s "$T/large/f")" -gt $((80 << 20))
ps_address=$at/small
elsewhere small branch=main,nodiskcache || bail 'no second mount'
ok '... while a small one can allocate' fallocate -l 4M "$T/small/allocated"
ok '... and goes on' fill "$T/small/f" 1
ok '... and the large one can remove its file' rm "$T/large/f"
umount_vol "$T/large"
umount_vol "$T/small"

for name in v{1..30}; do
    quietly pagefs volume create "pagefs://$at/$name" &&
        quietly pagefs branch create -V "pagefs://$at/$name" b
done
ok 'thirty more open volumes have no threads of their own' wait_for 60 threads_below 30
done_testing
