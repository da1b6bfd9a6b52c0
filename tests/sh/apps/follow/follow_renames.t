#!/bin/bash
# tier: full
# A logical follower loses no row that is written while its table has another name for a moment.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 200MB' 'autovacuum = off'
sql "$port" "create role admin login superuser password '$secret';
    create schema s; create table s.t (id int primary key);
    create schema other; create table other.t (id int primary key)"
follow --logical "postgresql://admin:$secret@127.0.0.1:$port/postgres" >"$T/follow.log" 2>&1 ||
    bail "$(<"$T/follow.log")"

# in_one_window NAME ROWS STATEMENTS: the stopped agent sees only their result.
in_one_window() {
    catches_up
    kill -STOP "$(agent)"
    sql "$port" "$3"
    kill -CONT "$(agent)"
    ok "$1" equals_source
    outputs '... with the row' "$2" at main 'select count(*) from s.t'
}
in_one_window 'a schema is renamed, and back' 1 \
    'alter schema s rename to z; insert into z.t values (1); alter schema z rename to s'
in_one_window 'a table is renamed, and back, and gets another owner' 2 \
    'alter table s.t rename to u; insert into s.u values (2); alter table s.u rename to t;
     alter table s.t owner to app'
in_one_window 'two schemas exchange their names, and back' 3 \
    'alter schema s rename to z; alter schema other rename to s; alter schema z rename to other;
     insert into other.t values (3);
     alter schema s rename to z; alter schema other rename to s; alter schema z rename to other'

sql "$port" 'create table s.whole (id int primary key, n int) partition by list (id);
    create table s.part partition of s.whole default; create index on s.whole (n)'
ok 'a partitioned table arrives' equals_source
sql "$port" 'alter index s.part_n_idx rename to "By ""n"""; alter index s.part_pkey rename to by_id'
catches_up
ok "... and so do new names of a partition's indexes" wait_for 30 is_same
done_testing
