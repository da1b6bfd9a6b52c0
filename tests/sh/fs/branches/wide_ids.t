#!/bin/bash
# tier: full
# A volume goes on after its 262,143rd branch, when ids begin to share slots: here, in a backup,
# and served.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need jq

M=$T/m B=$T/m/branches
export PAGEFS_VOLUME=$M
id_of() { json_of ".branches[] | select(.name == \"$1\").id" pagefs branch list; }
put() { dd of="$1" conv=fsync status=none <<<"$2"; }

mkvol "$v" && quietly pagefs branch create -V "$v" old &&
    age_volume "$v" 262143 && mount_vol "$v" "$M" -o supervise || bail 'no mount'
put "$B/main/f" main && put "$B/old/g" old && mkdir "$B/last"
cd "$B/old" || bail 'no branch'
quietly pagefs branch delete old && mkdir "$B/new"
outputs 'a branch gets the slot of a deleted one' $(((1 << 20) + 2)) id_of new
put "$B/new/g" new
outputs '... and has its own files' $'main\nnew' cat "$B/new/f" "$B/new/g"
fails 1 'Stale|No such' "... which a user of the deleted one doesn't reach" cat f
cd "$T" || bail 'no directory'
exec 3>>"$B/new/g"
ok 'a restart' pagefs restart "$M"
echo more >&3
exec 3>&-
outputs '... keeps its open files' $'new\nmore' cat "$B/new/g"
quietly pagefs snapshot create s && put "$B/main/f" later
ok 'main is restored' pagefs branch restore main --to s
outputs '... and read' $'main\nmain' cat "$B/main/f" "$M/snapshots/s/f"
quietly pagefs umount "$M"

age_volume "$v" 365250000 && quietly pagefs branch create -V "$v" century --from new
mount_vol "$v" "$M" -o branch=century && put "$M/h" century && umount_vol "$M"
ok 'after a century, it is consistent' pagefs check "$v"
mkdir "$T/store"
ok '... and is backed up to a store' pagefs backup create "$v" "file://$T/store"
ok '... and back' pagefs backup restore "file://$T/store" "$T/back"
outputs '... with its files' century pagefs cat -V "$T/back" century:h

# ---- served --------------------------------------------------------------------------------------

v=$T/served
mkvol() { mkfs.pagefs -q "$1" && age_volume "$1" 262143; }
journals() { sk_report "$1" | jq -c '[.volumes[].branches[].branch | select(. > 1)] | sort'; }
has_journals() { test "$(journals "$1")" = "$2"; }
served_up && elsewhere m supervise || bail 'no served volume'
for name in last new gone; do mkdir "$B/$name" && put "$B/$name/f" "$name"; done
quietly pagefs branch delete gone
ok 'safekeepers drop the journal of a deleted branch' wait_for 120 has_journals 1 '[262143,1048578]'
exec 3>>"$B/new/f"
echo unsynced >&3
end_process KILL "$(served_pid m)"
echo more >&3
exec 3>&-
outputs 'a killed mount continues its journals' $'new\nunsynced\nmore' cat "$B/new/f"
quietly pagefs umount "$M"
sk_make 4 "127.0.0.1:$(free_port)" && sk_start 4 --reserve 64M
ok 'a safekeeper is replaced' pagefs safekeeper replace 1 "${sk_address[4]}" -V "$v"
outputs '... for all branches' '[262143,1048578]' journals 4
done_testing
