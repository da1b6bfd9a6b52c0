#!/bin/bash
# tier: full
# A logical follower makes a checkpoint when it comes to rest, and its source makes none.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB' 'checkpoint_timeout = 1h'
sql "$port" 'grant create on schema public to app'
as_app 'create table event (id int primary key)'
quietly follow --logical --set checkpoint_timeout=1h \
    "postgresql://app:$secret@127.0.0.1:$port/postgres" || bail 'no follower'

redo() { "$PGBIN/pg_controldata" "$1" | sed -n "s/^Latest checkpoint's REDO location: *//p"; }
has_advanced() {
    test "$(sql "$port" "select '$(redo "$m/data")'::pg_lsn - '$1' > 5e6")" = t
}
of_source=$(redo "$prod") of_follower=$(redo "$m/data")
as_app 'insert into event select generate_series(1, 100000)'
catches_up
ok 'the follower makes a checkpoint' wait_for 60 has_advanced "$of_follower"
is "$(redo "$prod")" "$of_source" '... and its source none'
transfer
ok 'it goes on following' equals_source
pg_stop "$prod"
done_testing
