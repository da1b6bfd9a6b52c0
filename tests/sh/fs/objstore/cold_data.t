#!/bin/bash
# tier: full
# Data that nobody reads stays in the bucket, until it is deleted.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need curl jq

metrics=127.0.0.1:$(free_port) main=$T/m/branches/main
export PAGEFS_VOLUME=$T/m
machine() {
    mount.pagefs "file://$T/store" "$T/m" -o "local=$T/$1,cache_dir=$T/$1.cache" \
        -o "nowarm,verify_every=never,metrics=$metrics" || bail 'no mount'
    daemon_of[$T/m]=$(daemon_pid "$T/$1") && adopt "${daemon_of[$T/m]}"
}
fetched_mib() {
    curl -s --noproxy '*' "http://$metrics/metrics" |
        awk '/^pagefs_home_fetched_bytes_total/ { print int($2 / 2^20) }'
}
append() { head -c 256K /dev/urandom >>"$main/today" && sync "$main/today"; }
is_freed() { pagefs status -j | jq -e '.branches[0].store.layer_bytes < 8e6'; }

mkdir "$T/store" "$T/m" && quietly mkfs.pagefs "file://$T/store"
machine one
head -c 48M /dev/urandom >"$main/history" && append
quietly pagefs branch set main --bytes 64K && quietly pagefs gc
umount_vol "$T/m"

machine two
ok 'a sample is published without any write' wait_for 90 grep -rq '"probes"' "$T/store/branches"
ok '... and has cost little' test "$(fetched_mib)" -lt 12
umount_vol "$T/m"

machine three
ok 'the next machine has the sample' grep -rq '"probes"' "$T/three"
rm "$main/history" && append
ok '... and frees a cold file that is deleted' wait_for 180 is_freed
umount_vol "$T/m"
done_testing
