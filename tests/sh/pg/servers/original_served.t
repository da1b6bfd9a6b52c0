#!/bin/bash
# tier: full
# On a served volume, every mount knows which branch holds the original.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_postgres

port=$(free_port)
served_up && elsewhere a && pg_init "$T/a/branches/main/data" -N --wal-segsize=1 ||
    bail 'no cluster'
printf '%s\n' >>"$T/a/branches/main/data/postgresql.conf" 'archive_mode = on' \
    "archive_command = 'true'"
facts="select current_setting('archive_mode'), left(pg_walfile_name(pg_current_wal_lsn()), 8)::int"
# started_by_pg_ctl MOUNT BRANCH: whether it archives, and its timeline.
started_by_pg_ctl() {
    local data=$T/$1/branches/$2/data
    pg_start "$data" "$port" && sql "$port" "$facts" && pg_stop "$data"
}

outputs 'the default branch holds the original' 'on|1' started_by_pg_ctl a main
mkdir "$T/a/branches/heir"
outputs 'a branch of it holds a copy' 'off|1' started_by_pg_ctl a heir
run pagefs pg start heir -V "$T/a" -p "$port" --original
test "$code" = 0 || bail "$err"
adopt "$(head -n1 "$T/a/branches/heir/data/postmaster.pid")"
outputs '... until it is named the original' 'on|2' sql "$port" "$facts"
quietly pagefs pg stop heir -V "$T/a"
umount_vol "$T/a" && elsewhere b || bail 'no other mount'
outputs 'another mount knows the new original' 'on|2' started_by_pg_ctl b heir
outputs '... and the former one' 'off|1' started_by_pg_ctl b main
ok 'the new original can take the name, too' pagefs branch promote heir -V "$T/b"
outputs '... and keeps its role' 'on|3' started_by_pg_ctl b main
done_testing
