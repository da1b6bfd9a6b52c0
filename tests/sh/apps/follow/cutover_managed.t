#!/bin/bash
# tier: full
# Without a superuser on the source, a cut-over names what it can't bring over.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"

production "${logical[@]}" 'max_prepared_transactions = 2'
sql "$port" 'create database other'
sql "$port" "grant create on schema public to app; create role web login password 'w:eb';
    create schema provider; create table provider.heartbeat (n int)"
as_app 'create unlogged table cache (n int)'
quietly follow --logical --exclude-schema provider "$url" || bail 'no follower'
trust_locally
quietly sql "$port" "select pg_create_logical_replication_slot('debezium', 'pgoutput')"
quietly sql "$port" "create sequence hidden; select nextval('hidden'), lo_from_bytea(9, 'x');
    insert into cache values (1)"

fails 1 'still production' 'it refuses' cutover
for text in 'data.: .*public.hidden' 'data.: .*large objects of postgres' 'databases.: .*other' \
    'replication.: .*debezium' 'passwords.: .*app, postgres, web'; do
    like "$(grep "^obstacle .$text" <<<"$err")" obstacle "... and names: $text"
done
fails 2 "'data' isn't one of" "data can't be left behind" cutover --ignore data
sql "$port" 'grant select on hidden to app; grant select on large object 9 to app'
printf '%s\n' "app:$secret" web:w:eb postgres: >"$T/passwords"
options=(--passwords "$T/passwords" --without 'databases,replication')
fails 1 'GRANT postgres TO app' 'a fence needs rights' cutover "${options[@]}" --fence
fails 1 'in use on this machine' 'a port that is taken' cutover "${options[@]}" --port "$port"
fails 1 'would not start' 'a wrong setting' cutover "${options[@]}" --set work_mem=much

catches_up && in_follower 'update item set stock = 2'
fails 1 'differs: public.item' 'a follower that differs' cutover "${options[@]}"
in_follower 'update item set stock = 1'
echo 'host all all 10.0.0.0/8 scram' >>"$m/data/pg_hba.conf"
fails 1 "pg_hba.conf:$(wc -l <"$m/data/pg_hba.conf"): .*scram" 'a mistake in pg_hba.conf' \
    cutover "${options[@]}"
sed -i '$d' "$m/data/pg_hba.conf"

before=$(agent)
says 'would work' 'a rehearsal' cutover "${options[@]}" --rehearse --keep trial
contents='select count(*), (select count(rolpassword) from pg_authid) from cache'
outputs '... leaves its result on a branch' '1|2' at trial "$contents"
is "$(agent) $(in_follower "$contents")" "$before 0|0" '... and the follower as it was'

options+=(--no-rehearsal)
spawn "$PGBIN/psql" -p "$port" -U web -c 'select pg_sleep(600)'
wait_for 60 answers "$port" "select count(*) from pg_stat_activity where usename = 'web'" 1
fails 1 'in use, by process [0-9]+ of web' 'a forgotten client' cutover "${options[@]}" --wait 1s
quietly sql "$port" "select pg_terminate_backend(pid) from pg_stat_activity where usename = 'web'"
as_app "begin; delete from item where id = 1; prepare transaction 'p'"
fails 1 "prepared transactions? 'p'" 'a prepared transaction' cutover "${options[@]}" --wait 1s
as_app "commit prepared 'p'"

source_state() { "$PGBIN/pg_dumpall" -p "$port" | grep -v '^.\(un\)\?restrict' | md5sum && traces; }
before=$(source_state)
says 'is production' 'it takes over' cutover "${options[@]}" || bail 'no cut-over'
is "$(source_state)" "$before" '... and changes nothing on the source'
ok '... with the given passwords' logs_in web w:eb
sql "$port" 'insert into provider.heartbeat values (1)'
ok "writes to what is excluded don't count" pagefs unfollow "$m"
quietly sql "$port" 'drop schema provider cascade'
ok 'pg_dump finds no other difference' dumps_agree
end_all
