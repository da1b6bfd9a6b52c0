#!/bin/bash
# pg tune says that full_page_writes = off follows a base backup, before it turns that off.
# tier: full
. "$(dirname "$0")/../../lib.sh"
need_postgres

export PAGEFS_VOLUME=$T/m
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main && pg_init "$T/m/data" -N --wal-segsize=1 &&
    sed -i /^full_page_writes/d "$T/m/data/postgresql.conf" || bail 'no cluster'
tells 0 'Nothing was changed.*goes into base backups' 'with its advice' pagefs pg tune
tells 0 'now off.*goes into base backups' '... and when that is applied' pagefs pg tune --apply
run pagefs pg tune
is "$code:$err" 0: '... but not afterwards'
umount_vol "$T/m"
done_testing
