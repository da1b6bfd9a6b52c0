#!/bin/bash
# tier: full
# postgres: each version
# Since Postgres 18, NOT NULL constraints have names. Partitions inherit them, or bring their own.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 200MB' 'autovacuum = off'
sql "$port" "create role admin login superuser password '$secret';
    create table whole (id int primary key, n int) partition by list (id);
    create table first partition of whole for values in (1);
    create table second (like whole);
    alter table whole attach partition second for values in (2);
    alter table second alter n set not null;
    insert into whole values (1, 1), (2, 2)"
quietly follow --logical "postgresql://admin:$secret@127.0.0.1:$port/postgres" || bail 'no follower'

sql "$port" 'alter table whole add counter serial'
ok "partitions get the name of their parent's constraint" equals_source
sql "$port" 'alter table whole alter n set not null; alter table whole rename to renamed'
ok '... unless they have their own' equals_source
done_testing
