#!/bin/bash
# tier: full
# What works for a client on the source works after the cut-over, or is named before it.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"

production "${logical[@]}" "app.region = 'eu''s'" 'shared_preload_libraries = pg_stat_statements'
pg_stop "$prod" && quietly as_postgres "$PGBIN/pg_resetwal" -e 30000 "$prod" &&
    pg_start "$prod" "$port" || bail 'no later epoch'
quietly sql "$port" "alter role app superuser; set password_encryption = md5;
    create role web login password 'w'; create role batch login password 'b';
    alter schema public owner to web; create extension pg_stat_statements;
    create table outbox (id xid8, short int default txid_current());
    create foreign data wrapper w; create server s foreign data wrapper w"
quietly follow --logical "$url" || bail 'no follower'
trust_locally

fails 1 'obstacle .passwords.: batch, web could not log in' \
    'MD5 passwords that pg_hba.conf would reject are named' cutover --no-rehearsal
like "$err" 'obstacle .definitions.: room .* public.outbox.short' "... and XIDs that wouldn't fit"

outputs "the copy's XIDs are above the source's" t \
    in_follower 'select txid_current() >> 32 > 30000'

sed -i -e '1a host all web 127.0.0.1/32 md5' -e '/::1/d' "$m/data/pg_hba.conf"
printf '\357\273\277batch:b\r\n' >"$T/passwords" # as Notepad saves it
sql "$port" 'drop table outbox; alter role all set default_transaction_read_only = on'
catches_up && wait_for 120 has_no_gaps
says 'is production' 'it takes over' cutover --no-rehearsal --passwords "$T/passwords" ||
    bail 'no cut-over'
ok 'a role logs in by the method md5' logs_in web w
ok '... or with a password that was hashed anew' logs_in batch b
ok "the user's own fence stays on the source" sql "$new" 'update item set price = price'
agrees 'a custom setting comes along' 'show app.region'
ok 'pg_stat_statements works' sql "$new" 'select from pg_stat_statements'
ok 'pg_dump finds no difference, even in the owner of public' dumps_agree
sql "$port" 'begin read write; create user mapping for web server s; commit'
fails 1 'after the cut-over: the schema' 'a late user mapping is found' cutover
end_all
