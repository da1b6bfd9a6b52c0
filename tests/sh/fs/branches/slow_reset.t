#!/bin/bash
# tier: full
# sanitizers: yes
# Preparing a cluster that was set back reads its WAL. Only the command that has set it back waits
# for that.
. "$(dirname "$0")/../../lib.sh"
need_postgres

export PAGEFS_VOLUME=$T/v
m=$T/m
mkvol "$T/v" && PAGEFS_FAILPOINT=rewound-prepare:1:hang mount_vol "$T/v" "$m" -o "log=$T/log" &&
    pg_init "$m/branches/main/data" -N --wal-segsize=1 &&
    pg_start "$m/branches/main/data" "$(free_port)" && pg_stop "$m/branches/main/data" &&
    quietly pagefs branch create copy || bail 'no copy'

spawn "$PAGEFS_BIN/pagefs" branch reset copy
reset=$!
ok 'a reset is stuck in its preparation' wait_for 60 grep -q 'this thread hangs' "$T/log"
promptly() { timeout 60 "$PAGEFS_BIN/pagefs" "$@"; }
ok 'production gets a snapshot' promptly snapshot create meanwhile
ok '... and another copy' promptly branch create other
ok '... which can be used' timeout 60 cp "$m/branches/other/data/PG_VERSION" "$m/branches/other"
ok '... and deleted' promptly branch delete other
not_ok 'the reset is still waiting' ended "$reset"

end_process KILL "$(daemon_pid "$T/v")"
umount -ci "$m"
mount_vol "$T/v" "$m" || bail 'no mount'
ok 'the next mount prepares the cluster' grep -q 'new timeline' \
    "$m/branches/copy/data/postgresql.auto.conf"
done_testing
