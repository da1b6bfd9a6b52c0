#!/bin/bash
# tier: full
# Since Postgres 17, a logical follower goes on with its slot after its source has failed over.
. "$(dirname "$0")/../../lib.sh"
choose_postgres_since 17
. "$(dirname "$0")/../../follow.sh"

level=logical
! pg_since 19 || level=replica
production "wal_level = $level" 'max_slot_wal_keep_size = 200MB' 'autovacuum = off' \
    'hot_standby_feedback = on' 'sync_replication_slots = on' "synchronized_standby_slots = 'spare'"
spare=$T/plain/spare spare_port=$(free_port)
as_postgres "$PGBIN/pg_basebackup" -d "port=$port dbname=postgres" -D "$spare" -c fast -N -RCS spare
pg_start "$spare" "$spare_port" || bail 'no standby'
ok 'it follows' follow --logical \
    "postgresql://app:$secret@127.0.0.1:$port,127.0.0.1:$spare_port/postgres" || bail 'no follower'

pg_stop "$spare"
ok "without the standby, production's commits don't wait" \
    timeout 60 "$PGBIN/psql" -Xqp "$port" -c 'update item set price = 1'
ok '... and status says why the follower does' \
    wait_for 120 has_problem 'remove spare from synchronized_standby_slots'
pg_start "$spare" "$spare_port"
ok '... until it is back' catches_up

# The standby keeps the slot only once that has passed the standby's own position.
is_synchronized() {
    quietly sql "$port" 'select txid_current(), pg_log_standby_snapshot()'
    answers "$spare_port" 'select synced and not temporary from pg_replication_slots' t
}
ok 'the standby gets the slot' wait_for 120 is_synchronized
transfer && catches_up

# The old primary comes back as a standby, and is the first host in the URL.
pg_stop "$prod" && rm -r "$prod"/pg_replslot/*
sql "$spare_port" "alter system set synchronized_standby_slots = ''"
quietly sql "$spare_port" 'select pg_reload_conf(), pg_promote()'
as_postgres touch "$prod/standby.signal" && pg_start "$prod" "$port"
old=$prod prod=$spare port=$spare_port
transfer
ok 'after a failover, it has all rows' equals_source
not_ok '... without a new copy' grep 'new copy' "$m.follow/log"
is "$(sql "$port" 'select failover and active from pg_replication_slots')" t \
    '... and is ready for the next one'

ok 'unfollow' pagefs unfollow "$m"
outputs '... cleans up the new primary' '' traces
quietly pagefs umount "$m"
pg_stop "$old"
pg_stop "$prod"
done_testing
