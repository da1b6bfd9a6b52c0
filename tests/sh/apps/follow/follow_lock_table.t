#!/bin/bash
# tier: full
# A follower never fills its source's lock table, and its advice works.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB' 'max_connections = 12' \
    'max_locks_per_transaction = 10' "log_statement = 'all'"
url=postgresql://app:$secret@127.0.0.1:$port/postgres
advice='lock table has room.*set max_locks_per_transaction = [0-9]+'
sql "$port" 'grant create on schema public to app'
follow --logical "$url" && follow --pause || bail 'no follower'

# Postgres promises room for 120.
as_app "$(seq -f 'create table tenant%.0f ();' 130)"
spawn_follow --logical
ok 'too many new tables are a problem' wait_for 60 has_problem "$advice"
fails 1 "$advice" 'a new copy is refused' follow --resync "$url"
setting=$(grep -oE 'max_locks_per_transaction = [0-9]+' <<<"$err")
outputs '... before it has dropped the slot' 1 \
    sql "$port" 'select count(*) from pg_replication_slots'
not_ok 'none of the tables was locked' grep 'LOCK TABLE.*tenant' "$PGLOGS/$port.log"

restart_with() { set_source "$1" && pg_stop "$prod" fast && pg_start "$prod" "$port"; }
restart_with "$setting"
ok 'with that setting, it catches up by itself' equals_source
restart_with 'max_locks_per_transaction = 10'
as_app 'alter table tenant1 add n int'
ok 'tables that have not changed need no room' equals_source
fails 1 "$advice" '... except for --verify' follow --verify

# As on a source without test_decoding.
as_app "create publication $(jq -r .name "$m.follow/settings")
    for table $(seq -s, -f 'tenant%.0f' 130)"
ok 'it ends' pagefs unfollow "$m"
outputs '... and takes a large publication apart' 105 \
    grep -c 'drop table only [a-z.]*tenant' "$PGLOGS/$port.log"
outputs '... before it drops that' '' traces
done_testing
