#!/bin/bash
# tier: quick
# sanitizers: address
# What the README offers beside production: a follower by replication, and one from a WAL archive.
. "$(dirname "$0")/readme.sh"

echo '127.0.0.1 localhost db.example.org' >hosts && mount --bind hosts /etc/hosts
install -d -o postgres -m 700 archive base
start_production "listen_addresses = '127.0.0.1'" 'archive_mode = on' \
    "archive_command = 'cp %p $T/archive/part && mv $T/archive/part $T/archive/%f'"
sql 5432 'create role replicator login replication'
as_postgres pg_basebackup -D base -c fast -N

ok 'it follows by replication' \
    pagefs follow postgresql://replicator@db.example.org /srv/pg
ok '... and from the archive' \
    pagefs follow base /srv/archived --restore-command "cp $T/archive/%f %p"

sql 5432 'insert into orders values (1001, 1, 7)'
before=$(now)
sql 5432 'delete from orders'
quietly sql 5432 'select pg_switch_wal()'
for dir in /srv/pg /srv/archived; do
    wait_for 120 pagefs -V "$dir" ls "main@$before"
    outputs "$dir has the rows from before a mistake" 500507 \
        pagefs -V "$dir" psql "main@$before" -XAtc "$total"
    ok '... stops following' pagefs unfollow "$dir"
    ok '... and is unmounted' umount "$dir"
done
done_testing
