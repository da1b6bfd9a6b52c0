#!/bin/bash
# tier: full
# A follower in a bucket volume whose machine is lost. The source may remove the WAL that the
# follower has confirmed, so the bucket must have all of that.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/../../remote.sh"
production 'max_slot_wal_keep_size = 1GB' # so that the follower gets a permanent slot
quietly mkfs.pagefs "$s"
on a "$m" -o branch=main,journal_upload_interval=1h || bail 'no mount'
ok 'a follower begins on a volume in a bucket' \
    pagefs follow --pg-bindir "$PGBIN" "postgresql://app:$secret@127.0.0.1:$port/postgres" "$m"
agent=$(jq .pid "$T/a/follower") && adopt "$agent"
transfer
lsn=$(sql "$port" 'select pg_current_wal_lsn()')
ok '... and confirms its WAL' wait_for 120 answers "$port" \
    "select bool_and(restart_lsn >= '$lsn') from pg_replication_slots" t

server=$(head -n1 "$m/data/postmaster.pid")
end_process KILL "$agent"
kill9_daemon "$T/a"
pg_kill9 "$server"
umount_vol "$m"
rm -rf "$T/a" "$m.follow"
ok 'another machine takes over' on b "$m" -o branch=main,takeover
says 'main no longer follows' '... and says that the follower has ended' cat "$T/b.log"
outputs '... whose slot has the name that the message gives' 1 sql "$port" \
    "select count(*) from pg_replication_slots where starts_with(slot_name, 'pagefs_follow_')"
outputs '... with all that was confirmed' "$(sql "$port" "$digest")" at main "$digest"
done_testing
