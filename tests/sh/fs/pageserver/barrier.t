#!/bin/bash
# tier: full
# "Now" has the last commit that was acknowledged, although its writer never announced it: the
# writer is stopped or killed the moment that fsync returns.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver python3

# commit_and_signal FILE TEXT SIGNAL PID.
commit_and_signal() {
    python3 - "$@" <<'PY'
import os, signal, sys
path, text, name, pid = sys.argv[1:]
f = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_DSYNC)
os.write(f, text.encode())
os.close(f)
os.kill(int(pid), signal.Signals["SIG" + name])
PY
}

served_plain_up || bail 'no served volume'
url=pagefs://localhost:${ps_address#*:} # under its own address, the mount would be asked
elsewhere one branch=main || bail 'no mount'
writer=${daemon_of[$T/one]}

commit_and_signal "$T/one/f" stalls STOP "$writer"
outputs 'a writer stalls: its last commit is read' stalls pagefs cat main:f -V "$url"
ok '... and a snapshot is made' pagefs snapshot create s1 -V "$url"
outputs '... which has it' stalls pagefs cat s1:f -V "$url"
kill -CONT "$writer"
ok '... and the writer goes on' dd of="$T/one/f" conv=fsync status=none <<<on

mkdir "$T/backup"
commit_and_signal "$T/one/f" killed KILL "$writer"
ok 'a writer dies: a backup is made' pagefs backup create -q "$v" "file://$T/backup"
ok '... and restored' pagefs backup restore -q "file://$T/backup" "$T/restored"
outputs '... which has its last commit' killed pagefs cat main:f -V "$T/restored"
ok '... a branch is made' pagefs branch create dev --from main -V "$url"
outputs '... which has its last commit' killed pagefs cat dev:f -V "$url"
outputs '... as has a time' killed pagefs cat main@-0s:f -V "$url"
elsewhere two ro,branch=main || bail 'no reader'
outputs '... and a read-only mount' killed cat "$T/two/f"
umount_vol "$T/two"
umount_vol "$T/one"

# The same in the directory of a mount that has its volume to itself.
own=$T/own
mkvol "$own" || bail 'no volume'
mount_vol "$own" "$T/m" -o "branch=main,$ps_options" || bail 'no mount'
commit_and_signal "$T/m/f" killed KILL "${daemon_of[$T/m]}"
wait_for 60 ended "${daemon_of[$T/m]}"
umount_vol "$T/m"
outputs 'a directory whose mount was killed is read with its last commit' killed \
    pagefs cat main:f -V "$own"
ok '... is whole' pagefs check "$own"
ok '... and is mounted again' mount_vol "$own" "$T/m" -o branch=main
outputs '... with the same' killed cat "$T/m/f"
umount_vol "$T/m"

done_testing
