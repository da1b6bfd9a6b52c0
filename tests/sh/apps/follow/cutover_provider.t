#!/bin/bash
# tier: full
# A source as on RDS: the superuser is the provider's, and postgres is an ordinary owner.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"
. "$(dirname "$0")/../../fs/power/trace.sh"

pg_init "$prod" -N -U provider && pg_start "$prod" "$port" "${logical[@]// /}" fsync=off ||
    bail 'no source'
as_provider() { quietly sql "$port" "$1" -U provider; }
as_provider "create role postgres login replication createdb in role pg_signal_backend;
    create role web login; create role deploy in role postgres"
sql "$port" "create database \"My shop\" encoding 'LATIN1' locale 'C' template template0"
export PGDATABASE='My shop' PGCLIENTENCODING=UTF8
# The follower refuses the row 13, and can't build the index.
sql "$port" "create unlogged table \"Größe: 1\" (t text); create table log (id serial, n int);
    create function is_source() returns bool immutable language sql
        as 'select current_setting(''port'') = ''$port''';
    create domain picky as int check (value <> 13 or public.is_source());
    create table odd (n picky); insert into odd values (1)"
quietly follow --logical "host=$PGSOCKETS port=$port dbname='My shop'" || bail 'no follower'
trust_locally
options=(--fence --ignore passwords)

fails 1 'membership of deploy in postgres.*postgres is a superuser here' \
    "members of postgres don't become superusers" cutover "${options[@]}"
as_provider 'drop role deploy'
fails 1 'server.crt' 'a missing certificate is found in time' cutover "${options[@]}" --set ssl=on
options+=(--no-rehearsal)
sql "$port" 'insert into odd values (13); create index broken on odd ((1 / is_source()::int))'
fails 1 'obstacle .data.: public.odd.*obstacle .definitions.: index public.broken' \
    "what the follower couldn't take is named" cutover "${options[@]}"
unlike "$err" 'read-only' '... before the source is fenced'

sql "$port" "drop index broken; delete from odd; insert into \"Größe: 1\" values ('groß');
    insert into log (n) values (1), (2); delete from log where n = 1"
for role in provider web; do spawn "$PGBIN/psql" -p "$port" -U $role -c 'select pg_sleep(600)'; done
sleepers="select string_agg(usename, ' ' order by usename) from pg_stat_activity
    where application_name = 'psql' and pid <> pg_backend_pid()"
wait_for 60 answers "$port" "$sleepers" 'provider web'
pagefs() { "${traced[@]}" "$PAGEFS_BIN/pagefs" "$@"; }
says 'is production' 'the owner can fence the source' cutover "${options[@]}" || bail 'no cut-over'
pagefs() { "$PAGEFS_BIN/pagefs" "$@"; }
outputs "... and the provider's session stays" provider sql "$port" "$sleepers"
ok 'pg_dump finds no difference' dumps_agree
durable 'what a repeated cut-over needs' 'm.follow/(taken-over|checksums|server/production.conf)'
durable 'the decision, before the cluster changes' m.follow/taken-over \
    --before 'remove m/data/pagefs.gaps'
end_all
