#!/bin/bash
# tier: full
# A cut-over can be repeated after a kill at each step. This source lacks test_decoding.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"

mount --bind /dev/null "$("$PGBIN/pg_config" --pkglibdir)/test_decoding.so" ||
    bail "can't hide the plugin"
production "${logical[@]}"
sql "$port" 'alter role app superuser; create unlogged table cache (n int);
    create table keyless (n int); create publication feed for table item'
quietly follow --logical --ignore publication "$url" || bail 'no follower'
trust_locally
killed_at() { PAGEFS_FAILPOINT=cutover-$1 cutover --fence --no-rehearsal; }

for step in quiet carried committed decided; do
    quietly sql "$port" "begin read write; insert into cache values (1);
        insert into keyless values (1); insert into item default values;
        select lo_from_bytea(0, '$step'); commit"
    fails 137 "cutover-$step" "killed at: $step" killed_at "$step"
done
fails 1 'has taken over' "once it is decided, following can't resume" follow
fails 1 "isn't complete" '... nor end' pagefs unfollow "$m"
pg_stop "$prod"
kill_mount
for step in converted started; do
    fails 137 "cutover-$step" "without the source, killed at: $step" killed_at "$step"
done
pg_start "$prod" "$port"
says 'is production.*nothing was written' 'the last run completes it' cutover
quietly sql "$port" 'begin read write; update item set price = price; commit'
fails 1 'after the cut-over: public.item$' 'a later write is found' cutover
quietly pagefs unfollow --force "$m"
ok 'pg_dump finds no difference' dumps_agree
ok 'the passwords are there' logs_in app "$secret"
outputs 'nothing of the follower is left' '' sql "$new" \
    'table pg_replication_origin; select 1 from pg_description where objsubid < 0'
end_all
