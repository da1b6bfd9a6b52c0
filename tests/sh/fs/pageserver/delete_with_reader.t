#!/bin/bash
# tier: full
# The deletion of a volume waits until other pageservers have closed their copies of it.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../zones.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq curl

close_after=1h # or a copy that the writer has left unused could hang before the deletion
many_up || bail 'no ports'
for name in a b c; do
    keeper_start $name && PAGEFS_FAILPOINT=copy-closes:1:hang server_start $name readers=3 ||
        bail 'no cluster'
done
quietly pagefs volume create shop -V "$url" && wait_for 60 has_readers shop 3 || bail 'no volume'
mount_cold w shop branch=main && write w 60000 && umount_vol "$T/w" &&
    mount_cold r shop branch=main,ro || bail 'no mount'
ok 'a reader has a copy' wait_for 60 reads_at r '.has_volume | not'
umount_vol "$T/r"

run timeout 10 pagefs volume delete --force shop -V "$url"
is "$code" 124 "the deletion doesn't end while that copy is open"
end_process KILL "${pid[@]}" "${keeper_pid[@]}"
done_testing
