#!/bin/bash
# tier: full
# With two pageservers and no options, reads continue when the owner goes silent, even of what it
# has never published. At first the other pageserver can't take over, so only its copy can answer.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../zones.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq curl python3

# commit_and_kill MOUNT TEXT: its process dies before it announces that commit of the file f.
commit_and_kill() {
    python3 - "$T/$1/f" "$2" "${daemon_of[$T/$1]}" <<'PY'
import os, signal, sys
f = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_DSYNC)
os.write(f, sys.argv[2].encode())
os.kill(int(sys.argv[3]), signal.SIGKILL)
PY
}

# written BRANCH: its file f has the branch's name, and only the pageservers can tell that to the
# mount $T/BRANCH.
written() {
    mount_cold "$1" shop "branch=$1" && echo "$1" >"$T/$1/f" && umount_vol "$T/$1" &&
        mount_cold "$1" shop "branch=$1,noatime"
}

# A read that waits for a pageserver can't be interrupted, so it runs in the background.
reads() {
    cat "$T/$1/f" >"$T/$1.read" 2>&1 &
    wait_for 60 grep -qx "$2" "$T/$1.read"
}

many_up || bail 'no ports'
hosts=${address[a]}+${address[b]} url=pagefs://${address[a]}+${address[b]}
rarely=journal_upload_interval=1h
for name in a b c; do keeper_start $name || bail 'no safekeeper'; done
server_start a $rarely && server_start b $rarely && quietly pagefs volume create shop -V "$url" ||
    bail 'no volume'
ok 'a volume has two readers by default' wait_for 60 has_readers shop 2
read -r owner other < <(readers_of shop)
test -n "$other" || bail 'no second reader'
end_process TERM "${pid[$other]}"
PAGEFS_FAILPOINT=volume-opens:1:hang server_start "$other" $rarely &&
    wait_for 60 has_readers shop 2 || bail 'no second reader'

written main || bail 'no mount'
for name in child unwritten killed; do
    quietly pagefs branch create $name -V "$url/shop" || bail 'no branch'
done
written child && mount_cold unwritten shop branch=unwritten,ro &&
    mount_cold writer shop branch=killed || bail 'no mount'
commit_and_kill writer killed
mount_cold killed shop branch=killed,ro || bail 'no mount'

kill -STOP "${pid[$owner]}"
ok 'the owner is silent: a branch is read that was first written a moment ago' reads main main
ok '... a branch that the store has never had' reads child child
ok '... one that nobody has written to' reads unwritten main
ok '... and a commit that its writer never announced' reads killed killed
not_ok '... without a takeover' grep -q 'volume shop is open' "$T/$other.log"
kill -CONT "${pid[$owner]}"
end_process KILL "${pid[$other]}"
for name in main child unwritten killed writer; do umount_vol "$T/$name"; done

# The copy closes when the volume is open, so by then the new owner must have what is being read.
rm -rf "${T:?}/$other" "$T/$other.log"
server_start "$other" && wait_for 60 has_readers shop 2 || bail 'no second reader'
mount_cold w shop branch=main && write w 60000 && umount_vol "$T/w" &&
    mount_cold r shop branch=main,ro || bail 'no mount'
ok 'the other pageserver answers reads' wait_for 60 reads_at r '.has_volume | not'
hang "${pid[$owner]}" "$T/store/shop"
ok '... and takes over' wait_for 60 grep -q 'volume shop is open' "$T/$other.log"
like "$(<"$T/$other.log")" 'volume=shop msg="branches/1 was fetched.*volume shop is open' \
    '... only when it has the branch'
ok '... which is read as before' diff -r "$T/data" "$T/r/data"
umount_vol "$T/r"

end_process KILL "${pid[$owner]}" "${pid[$other]}"
server_start a readers=1 && server_start b readers=1 || bail 'no pageservers'
ok 'with readers=1, only the owner answers' wait_for 60 has_readers shop 1

done_testing
