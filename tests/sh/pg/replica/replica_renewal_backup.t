#!/bin/bash
# tier: full
# `pagefs pg renew` doesn't replace a replica while pg_basebackup reads from it. The backup uses no
# replication slot and no ordinary session, so only its WAL sender shows that it is there.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../renewal.sh"

renew() { pagefs pg renew main-replica --end-idle-sessions; }
has_senders() { gives "$second" "select count(*) from pg_stat_replication" "$1"; }

# The backup stalls on a full pipe until the file $T/continue exists.
stalled_backup() {
    "$PGBIN/pg_basebackup" -p "$second" -D - -Ft -X fetch -c fast |
        { wait_for 600 test -e "$T/continue" && tar -xC "$T/backup"; }
}

mkvol "$V" && mount_vol "$V" "$M" && start_primary 1000 && start_replica &&
    wait_for 60 has_caught_up && configure "$second" wal_keep_size 64MB || bail 'no servers'
pid=$(server_of main-replica) id=$(field_of main-replica id)

mkdir "$T/backup"
spawn stalled_backup
backup=$!
wait_for 60 has_senders 1 || bail 'no backup'
fails 1 'left as it is.*a backup reads' 'a renewal is refused during a backup' renew
outputs '... and the server keeps running' "$pid" server_of main-replica

touch "$T/continue"
wait "$backup"
is $? 0 'the backup finishes'
ok '... and is complete' "$PGBIN/pg_verifybackup" "$T/backup"

wait_for 60 has_senders 0
ok 'after the backup, the renewal succeeds' renew
ok '... with a new branch' test "$(field_of main-replica id)" -gt "$id"

quietly pagefs pg stop main-replica && quietly pagefs pg stop main
umount_vol "$M"
done_testing
