#!/bin/bash
# tier: full
# Quotas, here and on other machines; scheduled snapshots; the list of backups.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need jq python3

V=$T/own M=$T/m B=$T/m/branches
export PAGEFS_VOLUME=$V
mkvol "$V" && mount_vol "$V" "$M" || bail 'no mount'
writes() { dd if=/dev/zero of="$1/probe" bs=1 count=1 conv=fsync,notrunc; }
refuses() { [[ $(writes "$1" 2>&1) == *'quota exceeded'* ]]; }
fill() { dd if=/dev/urandom of="$1/data" bs=1M count=2 conv=fsync status=none; }

mkdir "$B/dev" "$B/small"
fill "$B/main" && fill "$B/dev"
quietly pagefs settings branch_quota_bytes=1M
ok 'a branch over its quota is not written' wait_for 60 refuses "$B/dev"
says 'dev .*OVER QUOTA' '... which the list says' pagefs branch list
ok '... and a refused write is not read back' python3 -c '
import os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
before = os.pread(fd, 16384, 0)
try:
    os.pwrite(fd, bytes(16384), 0)
except OSError:
    sys.exit(os.pread(fd, 16384, 0) != before)
sys.exit("it was written")' "$B/dev/data"
fails 1 'over its quota' '... and no server starts there' pagefs pg start dev
mkdir "$B/hoard"
for n in 1 2; do
    dd if=/dev/urandom of="$B/hoard/$n" bs=600K count=1 conv=fsync status=none
    quietly pagefs branch restore hoard --to hoard --discard
done
ok '... what a restore keeps of a discarded state counts' wait_for 60 refuses "$B/hoard"
quietly pagefs branch reset hoard --discard
ok '... until the branch is reset' wait_for 60 writes "$B/hoard"
hoard() { dd if=/dev/urandom of="$B/$1/$1" bs=600K count=1 conv=fsync status=none; }
hoard hoard
at=$(json_of '.branches[] | select(.name == "hoard").head' pagefs branch list)
touch "$B/hoard/later" && quietly pagefs branch restore hoard --to hoard --discard
quietly pagefs branch create side --from "hoard@${at//\"}" && hoard side &&
    quietly pagefs branch delete hoard
ok 'a deleted state counts for the branch that keeps it' wait_for 60 refuses "$B/side"
quietly pagefs branch restore side --to side --discard
ok '... and a restore gives no time to write' refuses "$B/side"
quietly pagefs branch delete side
mkdir "$B/busy" && quietly pagefs retention --branch busy --bytes 256K
for _ in {1..12}; do
    dd if=/dev/urandom of="$B/busy/hot" bs=128K count=1 conv=fsync,notrunc 2>/dev/null || break
done
has_shrunk() { (($(json_of '.branches[0].history_bytes' pagefs sizes --branch busy) < 700000)); }
ok 'near a quota, what has left the retention goes' wait_for 60 has_shrunk
ok '... so overwriting fills none for good' wait_for 60 writes "$B/busy"
quietly pagefs branch delete busy
mkdir "$B/trim" && quietly pagefs branch set trim --quota 9M && fill "$B/trim"
quietly control '{"op":"branch.set","name":"trim","quota_bytes":1048576,"quota_trims":true}'
ok 'a quota that trims history still limits files' wait_for 60 refuses "$B/trim"
quietly pagefs snapshot create before-rm --of trim
rm "$B/trim/data"
ok '... gives up no snapshot' refuses "$B/trim"
quietly pagefs snapshot delete before-rm
ok '... and has room when that is deleted' wait_for 60 writes "$B/trim"
quietly pagefs branch delete trim
quietly pagefs retention --branch dev --time 1d
ok 'over a quota, files can be removed' rm "$B/dev/data"
ok 'the default branch has no such quota' writes "$B/main"
crash_and_mount "$V" "$M"
ok 'it holds from the first moment of a mount' refuses "$B/dev"
says 'quota 9' 'a quota of its own' pagefs branch set dev --quota 9M
ok '... lets it go on' wait_for 60 writes "$B/dev"
ok 'a small branch is written' writes "$B/small"
quietly pagefs settings quota_bytes=3M
ok "... until all together exceed the volume's quota" wait_for 60 refuses "$B/small"
quietly pagefs settings quota_bytes=none
ok '... and when that is lifted' wait_for 60 writes "$B/small"
quietly pagefs settings max_branches=3
fails 1 'quota exceeded' 'one branch too many' mkdir "$B/more"

# ---- scheduled snapshots -------------------------------------------------------------------------

quietly pagefs branch rename small "weekly-$(date -u +%G-W%V)"
quietly pagefs branch rename dev "weekly-$(date -ud '+1 week' +%G-W%V)"
quietly pagefs settings weekly=1
problem() { pagefs status | grep 'PROBLEM.*scheduled snapshots'; }
ok 'a snapshot that cannot be made is a problem' wait_for 60 problem
rm -r "$B"/weekly-*
for setting in hourly=3 daily=2 weekly=1; do quietly pagefs settings $setting; done
scheduled() { compgen -G "$M/snapshots/weekly-????-W??"; }
# The weekly one may be made before the others are asked for.
all_made() { scheduled && compgen -G "$M/snapshots/daily-*" && compgen -G "$M/snapshots/hourly-*"; }
ok 'snapshots are made' wait_for 60 all_made
json '[.snapshots[] | .name[:5] + "\((.expires_ns - .created_ns) / 36e11 | round)"]
    | unique | add' \
    daily48hourl3weekl168 '... and expire after so many periods' pagefs snapshot list --json
ok '... of the default branch' cmp "$B/main/data" "$(scheduled | head -n1)/data"

# ---- backups -------------------------------------------------------------------------------------

says 'no backup' 'no backups yet' pagefs backup list
mkdir "$T/a" "$T/b"
quietly pagefs backup create "$V" "file://$T/a"
quietly pagefs gc --now
umount_vol "$M"
quietly pagefs backup create "$V" "file://$T/b"
before=$(date +%s%N)
quietly pagefs backup create "$V" "file://$T/a/"
json "[.clones[] | .store[-1:] + \"\\(.time_ns > $before)\"] | add" bfalseatrue \
    'each is listed once, with its time' pagefs backup list --json
says '0 missing, 0 damaged' 'a backup is verified' pagefs backup verify "file://$T/a"
# The first store may also have layers of its earlier generation.
object=$T/a/$(find "$T/b" -path '*/layers/*' -type f -size +1000k -printf '%P\n' | sort | sed -n 1p)
flip "$object" 500000
tells 1 '1 damaged.*Back up again' '... and a flipped bit found' \
    pagefs backup verify "file://$T/a"
rm "$object" && quietly pagefs backup create "$V" "file://$T/a"
says '0 missing, 0 damaged' '... a lost layer is sent again' pagefs backup verify "file://$T/a"
mkdir "$T/c" && quietly pagefs backup create "file://$T/b" "file://$T/c" &&
    rm "$T/c/${object#"$T/a/"}"
quietly pagefs backup create "file://$T/b" "file://$T/c"
says '0 missing, 0 damaged' '... also from another backup' pagefs backup verify "file://$T/c"

# ---- served --------------------------------------------------------------------------------------

served_plain_up && elsewhere far branch=main || bail 'no served volume'
fill "$T/far"
quietly pagefs settings -V "$v" quota_bytes=1M
ok 'a writer on another machine keeps to a quota' wait_for 60 refuses "$T/far"
quietly pagefs settings -V "$T/far" quota_bytes=none
ok '... until it is lifted' wait_for 60 writes "$T/far"
if test -z "${SAN-}"; then
    chmod 700 "$T/far" && install "$(command -v pagefs)" "$T/pagefs"
    quietly pagefs allow -V "$T/far" nobody
    ok 'grants hold there, too' as_nobody "$T/pagefs" branch create hers -V "$T/far"
    ok '... and owners' as_nobody "$T/pagefs" branch delete hers -V "$T/far"
fi
umount_vol "$T/far"

done_testing
