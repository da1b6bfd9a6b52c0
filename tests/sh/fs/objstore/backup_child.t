#!/bin/bash
# tier: full
# After a restore, the child of a branch that nobody has used leaves the original's timeline, too.
. "$(dirname "$0")/../../lib.sh"
need_postgres

m=$T/m port=$(free_port)
timeline_of() { # BRANCH
    pg_start "$m/branches/$1/pg" "$port" && wait_for 60 sql "$port" checkpoint || bail 'no server'
    timeline=$(sql "$port" 'select timeline_id from pg_control_checkpoint()')
    pg_stop "$m/branches/$1/pg"
}
branch() { quietly pagefs branch create "$1" --from "$2" || bail "no branch $1"; }

export PAGEFS_VOLUME=$T/v
mkvol "$T/v" && mount_vol "$T/v" "$m" && pg_init "$m/branches/main/pg" -N --wal-segsize=1 ||
    bail 'no cluster'
timeline_of main
branch dev main
timeline_of dev
is "$timeline" 1 'a copy on the original volume keeps its timeline'
umount_vol "$m"

mkdir "$T/backup"
quietly pagefs backup create "$T/v" "file://$T/backup" &&
    quietly pagefs backup restore "file://$T/backup" "$T/w" ||
    bail 'no backup'
export PAGEFS_VOLUME=$T/w
branch early dev
mount_vol "$T/w" "$m" || bail 'no mount'
branch child dev
branch grandchild child
for name in early grandchild child dev; do
    timeline_of $name
    is "$timeline" 2 "after the restore, $name begins a new one"
done
branch late dev
timeline_of late
is "$timeline" 2 'a later copy begins no further one'
umount_vol "$m"
done_testing
