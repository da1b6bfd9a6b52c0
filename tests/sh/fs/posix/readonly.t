#!/bin/bash
# tier: full
# sanitizers: yes
# A volume that can't be written: on a read-only filesystem it can be mounted with -o ro, after a
# crash as well.
. "$(dirname "$0")/../../lib.sh"
need_mounts

v=$T/v m=$T/m locked=$T/locked
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main,memtable=1,flush_journal=1 || bail 'no mount'
head -c 3000000 /dev/urandom >"$T/good"
cp "$T/good" "$m/file"
sync "$m/file"
kill9_daemon "$v"
umount_vol "$m"

mkdir "$locked"
mount --bind "$v" "$locked" && mount -o remount,bind,ro "$locked" || skip_all 'needs bind mounts'
listing() { find "$v" -type f -printf '%P %s %T@ %C@\n' | sort; }
before=$(listing)

run mount.pagefs "$locked" "$m" -o branch=main
is "$code" 32 'a volume on a read-only filesystem is not mounted for writing'
like "$err" 'locked.*[Rr]ead-only|[Rr]ead-only.*locked' '... and it says why'
run mount.pagefs "$locked" "$m" -o branch=main,ro
is "$code" 0 'with -o ro it is' || diag "$err"
ok '... and the journal that the crash left is read' cmp "$T/good" "$m/file"
run touch "$m/new"
like "$err" 'Read-only' '... but not written'
ok '... and it is unmounted' umount "$m"
ok '... and can be checked there' wait_for 20 pagefs check "$locked"
is "$(listing)" "$before" 'nothing has changed'
umount "$locked"

ok 'the volume is clean' wait_for 20 pagefs check "$v"

done_testing
