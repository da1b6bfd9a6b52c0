#!/bin/bash
# tier: full
# The environment counts for a URL that the user gives, and never for the stored source.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'wal_level = logical' 'max_slot_wal_keep_size = 1GB'
sql "$port" "create role admin login superuser password 'other'"
sql "$port" 'create database second'
own=postgresql://app:$secret@127.0.0.1:$port admin=postgresql://admin@127.0.0.1:$port
as_admin() { PGPASSWORD=other "$@"; }
misled() { PGHOSTADDR=invalid PGSSLMODE=require PGUSER=nobody as_admin "$@"; }

ok "a URL's password wins over PGPASSWORD" as_admin follow --logical "$own/postgres"
says 'equal: the schema' '--on has its own password' as_admin follow --verify --on "$admin/postgres"
says 'equal: the schema' '... and so has another login' as_admin follow --verify "$admin/postgres"
ok 'a new copy and its agent use the stored source' misled follow --resync

fails 1 "doesn't follow the database second" 'another database is no source' follow "$own/second"
fails 1 "doesn't follow the database second" "... and isn't compared" follow --verify "$own/second"
other=$(free_port)
pg_init "$T/other" -N && pg_start "$T/other" "$other" || bail 'no second cluster'
fails 1 'different cluster' '... nor is another cluster' follow --verify "port=$other"

ok 'unfollow uses the stored source' misled pagefs unfollow "$m"
outputs '... and cleans it up' '' traces

use streaming
follow "$own/postgres" && catches_up >/dev/null || bail 'no streaming follower'
fails 1 'still runs' 'pg promote asks the stored source' misled pagefs pg promote main

use archived
archive_all >/dev/null
follow "$T/plain/base" --restore-command "cp $T/archive/%f %p" || bail 'no follower of the archive'
fails 1 'different cluster' "an archive isn't compared with another cluster" \
    follow --verify "port=$other"
follow --pause
fails 1 "isn't following now" '... but with its own' follow --verify "port=$port"
done_testing
