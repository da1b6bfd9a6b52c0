#!/bin/bash
# tier: full
# Monitoring shows the servers that answer, but can't do their job for a volume.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../zones.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq curl

many_up || bail 'no ports'
for zone in a b c; do keeper_start $zone --zone $zone || bail 'no safekeeper'; done
for zone in a b c; do server_start $zone zone=$zone || bail 'no pageserver'; done
quietly pagefs volume create shop -V "$url" && wait_for 60 has_readers shop 3 || bail 'no volume'
read -r owner _ third < <(readers_of shop)
mount_cold w shop "branch=main,zone=$owner" && write w 1000 || bail 'no mount'

failed_copies_are() {
    diff -r "$T/data" "$T/r/data" && shows "$third" "pagefs_volumes_failed_copies $1"
}
wait_for 60 shows "$third" 'pagefs_volumes_copies 0' && mv "$T/store/shop/volume" "$T/aside" &&
    mount_cold r shop "branch=main,ro,zone=$third" || bail 'no second mount'
ok "a reader can't open its copy" wait_for 30 failed_copies_are 1
mv "$T/aside" "$T/store/shop/volume"
ok '... until the cause is gone' wait_for 30 failed_copies_are 0
umount_vol "$T/r"

verdict_has() { json_of .zone_loss.commits.text pagefs cluster status -V "$url/shop" | grep "$1"; }
survival_is() { shows "$owner" "pagefs_zone_loss_commits_survive{volume=\"shop\"} $1"; }
ok 'commits survive the loss of a zone' wait_for 30 survival_is 1

end_process TERM "${keeper_pid[c]}"
keeper_start c --zone c --quota 1K && write w 1000 || bail 'no quota'
ok '... but maybe not beyond a quota' wait_for 30 verdict_has 'UNKNOWN.*quota'
ok '... also in the metrics' survival_is 0

end_process TERM "${keeper_pid[c]}"
find "$T/sk.c" -path '*/1/control*' -exec shred -n1 {} +
keeper_start c --zone c || bail 'no safekeeper'
ok '... or with a damaged journal' wait_for 30 verdict_has 'UNKNOWN.*damaged journal'
ok '... also in the metrics' survival_is 0
umount_vol "$T/w"
end_process TERM "${pid[@]}"
done_testing
