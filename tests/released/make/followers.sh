#!/bin/bash
# Stores paused followers with their source, since 0.4:
#
#     prod/                      the source, whose XIDs have the epoch 30000
#     m.pagefs/, m.follow/       a logical follower
#     standby.pagefs/, .follow/  a streaming one; since 0.8
#
# released_followers.t lets them go on.
. "$(dirname "$0")/../../sh/stored.sh"
. "$(dirname "$0")/../../sh/lib.sh"
. "$(dirname "$0")/../../sh/follow.sh"
secret=not-a-secret
url=postgresql://app:$secret@127.0.0.1:$port/postgres

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB' 'autovacuum = off' \
    'archive_mode = off' 'wal_log_hints = on'
pg_stop "$prod" && quietly as_postgres "$PGBIN/pg_resetwal" -e 30000 "$prod" &&
    pg_start "$prod" "$port" || bail 'no later epoch'
sql "$port" 'grant create on schema public to app'
as_app 'create table visit as select 1 n; create table outbox (id xid8 primary key)'

keep_history() { quietly pagefs retention --time forever; }
pause() { catches_up && quietly pagefs follow --pause "$m" && quietly pagefs umount "$m"; }

quietly follow --logical "$url" && keep_history || bail 'no follower'
as_app 'update item set stock = 2; update visit set n = 2'
record xid last_xid update
record time now
catches_up
record rows at "main@$(<"$T/expected/time")" "$stored_rows"
pause || bail 'no pause'
paths=(prod m.pagefs m.follow)

if is_since 0.8; then
    use standby
    quietly follow "$url" && keep_history || bail 'no streaming follower'
    as_app 'update item set stock = 3'
    record standby_time now
    catches_up
    record standby_rows at "main@$(<"$T/expected/standby_time")" "$stored_rows"
    pause || bail 'no pause'
    paths+=(standby.pagefs standby.follow)
fi
pg_stop "$prod"
store followers "${paths[@]}"
