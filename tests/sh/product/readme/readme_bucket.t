#!/bin/bash
# tier: quick
# sanitizers: address
# A volume in S3 outlives its machine, and a backup there can be restored. The store is a stand-in;
# the integration tier uses Ceph.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
bucket_up
m=$T/m

new_volume shop
on a "$m" -o branch=main || bail 'no mount'
commit "$m/orders" first
ok 'a write is uploaded' pagefs sync "$m"
lose a "$m"
ok 'the machine is lost, and another takes over' on b "$m" -o branch=main,takeover
outputs '... with that write' first cat "$m/orders"

ok 'a backup is made' pagefs backup create "$T/b" s3://plain/backup
rm "$m/orders" && umount_vol "$m"
ok '... and restored' pagefs backup restore s3://plain/backup "$T/restored"
mount_vol "$T/restored" "$m" -o branch=main || bail 'no mount'
outputs '... with what was deleted since' first cat "$m/orders"
done_testing
