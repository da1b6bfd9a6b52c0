#!/bin/bash
# tier: full
# The pageserver frees what a restore has left behind, while a mount writes, another reads an old
# state, and a second pageserver stands by. That one then takes over, and a backup is complete.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq

several_up a b || bail 'no volume, or no safekeepers'
several_start a
wait_for 60 serves a 0 || bail "$(<"$T/a.log")"
several_start b
wait_for 60 stands_by b 0 && elsewhere m || bail 'no mount'
export PAGEFS_VOLUME=$T/m
main=$T/m/branches/main

head -c 24M /dev/urandom >"$main/dropped" && head -c 8M /dev/urandom >"$main/read" &&
    head -c 1M /dev/urandom >"$main/kept" && head -c 1M /dev/urandom >"$main/cut" &&
    quietly pagefs branch restore main --to main --keep-as old &&
    quietly pagefs branch delete old && quietly pagefs retention --time 0 || bail 'no restore'
for file in kept cut; do
    echo delta | dd of="$main/$file" bs=1 seek=100000 conv=notrunc,fsync status=none
done
truncate -s 0 "$main/cut" && truncate -s 1M "$main/cut" && rm "$main/dropped" && sync "$main" &&
    quietly pagefs snapshot create before && old_sum=$(md5sum <"$main/read") &&
    rm "$main/read" && sync "$main" || bail 'no changes'
sums=$(cat "$main"/* | md5sum)

# first_has_less MIB: after a gc, the objects of the first main are smaller than this.
first_has_less() {
    pagefs gc --now && test "$(du -sm "$T/store/branches/1/layers" | cut -f1)" -lt "$1"
}
ok 'gc frees the dropped file' wait_for 240 first_has_less 12
elsewhere r ro || bail 'no reader'
is "$(md5sum <"$T/r/snapshots/before/read")" "$old_sum" '... but not what a snapshot shows'
is "$(cat "$T/r/branches/main"/* | md5sum)" "$sums" 'another mount reads the same files'
umount_vol "$T/r"
quietly pagefs snapshot delete before || bail 'the snapshot stays'
ok 'without the snapshot, its file is freed, too' wait_for 240 first_has_less 4

end_process KILL "${pid[a]}"
ok 'the standby takes over' wait_for 60 serves b 0
elsewhere late ro || bail 'no reader'
is "$(cat "$T/late/branches/main"/* | md5sum)" "$sums" '... and has the same files'
is "$(pagefs status -jV "$T/b" | jq '.problems | any(.kind == "damage")')" false '... undamaged'
umount_vol "$T/late"
umount_vol "$T/m"
end_process TERM "${pid[b]}"

mkdir "$T/backup"
ok 'a backup is made' quietly pagefs backup create "$store" "file://$T/backup"
ok '... and restored' quietly pagefs backup restore "file://$T/backup" "$T/restored"
ok '... without damage' quietly pagefs check "$T/restored"
is "$(pagefs cat -V "$T/restored" main:cut main:kept | md5sum)" "$sums" '... and has the same files'
done_testing
