#!/bin/bash
# tier: quick
# Once data is unreachable and a writer needs its space, the writer succeeds, without any command:
# on a disk at the first try, and at a quota or a pageserver within seconds. space_model.py has the
# model.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need python3 pagefs-safekeeper pagefs-pageserver
choose_seed

mkdir "$T/disk"
mount -t tmpfs -o size=128M disk "$T/disk" || skip_all 'needs a tmpfs'
export PAGEFS_VOLUME=$T/m
v=$T/disk/volume

# model NAME ROOM_MIB PATIENCE_S
model() {
    ok "$1" python3 "$(dirname "$0")/space_model.py" "$T/m" "$2" "$seed" "${STEPS:-20}" "$3"
    umount_vol "$T/m"
}
up() { rm -rf "$v" && mkvol "$v" && mount_vol "$v" "$T/m" || bail 'no mount'; }
is_clean() { ok '... and the volume is clean' quietly pagefs check "$v"; }

# The reserve takes an eighth of the disk, and copies leave a sixteenth.
up
model 'a disk, with the default retention' 80 0
is_clean
if test "${TIER-}" != full; then
    shortened 'only TIER=full tries no history, a quota and a pageserver'
    done_testing
fi
up && quietly pagefs retention --time 0
model 'a disk, without history' 80 0
is_clean

v=$T/volume
up && quietly pagefs branch set main --quota 40M
model 'a quota' 30 30
is_clean

# A pageserver keeps the last segment of each journal, also of the branches that restores replace.
mount -o remount,size=224M "$T/disk"
v=$T/disk/volume
rm -r "$v" && mkvol "$v" && ln -sf "$T/volume.log" "$v.log"
keeper=127.0.0.1:$(free_port) ps_address=127.0.0.1:$(free_port) ps_options=safekeepers=$keeper
spawn pagefs-safekeeper --id 1 --data-dir "$T/sk" --listen "$keeper" --reserve 16M
wait_for 60 accepts "$keeper" && ps_start && elsewhere m rw || bail 'no served volume'
model "a pageserver's disk" 60 30

done_testing
