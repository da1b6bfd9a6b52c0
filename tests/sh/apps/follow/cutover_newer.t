#!/bin/bash
# tier: full
# A logical follower of Postgres 15 runs a later version, follows migrations, and takes over.
. "$(dirname "$0")/../../lib.sh"
choose_postgres_since 18
older=$(unpacked_postgres 15)
test -x "$older/postgres" || skip_all 'needs tests/fetch-postgres.sh 15'
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/cutover.sh"

PGBIN=$older PGMAJOR=15 production "${logical[@]}"
quietly sql "$port" "alter role app superuser; create role reader; create role web noinherit;
    grant reader to web; grant reader to app with admin option; grant all on item to reader;
    alter default privileges for role web grant all on tables to reader;
    create table offer as table item; create view bargains as select id from offer where price < 5;
    create materialized view offered as select sum(price) from offer; select lo_from_bytea(1, 'a')"
fails 1 'must name the directory of Postgres 15' 'a streaming follower needs the same version' \
    follow "$url"
PGBIN=$older quietly follow --logical "$url" || bail 'no follower'
earlier=$(now) && catches_up
fails 1 'needs --resync' 'a logical one changes its version only by a new copy' follow "$url"
ok '... which works' follow --resync || bail 'no follower'
trust_locally

sed 's/$/;/' "$(dirname "$0")/migrations.sql" | quietly as_app select -f - || bail 'no DDL'
quietly sql "$port" "alter role web inherit; alter table offer alter price set (n_distinct = 5);
    select lo_put(1, 0, 'new')"
transfer && catches_up
ok 'it follows migrations' wait_for 30 has_no_gaps || bail "$(<"$m/data/pagefs.gaps")"
fails 1 'obstacle .definitions.: the order of columns' 'what a dump changes is named' cutover
says "Postgres $PGMAJOR accepts commits" 'it takes over' cutover --ignore definitions ||
    bail 'no cut-over'
quietly pagefs unfollow "$m"

# Each version prints definitions in its own way, so the oracle is an upgrade by dump and restore.
# But there, ALL gains the new privilege MAINTAIN, and NOT NULL is named after a table's last name.
evened='s/SELECT,INSERT,REFERENCES,DELETE,TRIGGER,TRUNCATE,UPDATE/ALL/'
evened+=';s/ CONSTRAINT \w+ NOT NULL/ NOT NULL/'
restored=$(free_port)
pg_init "$T/plain/restored" -N && pg_start "$T/plain/restored" "$restored" fsync=off
"$older/pg_dumpall" -p "$port" | quietly "$PGBIN/psql" -X -p "$restored"
ok '... and equals a restored dump' dumps_agree "$restored"
agrees '... also in what roles inherit' "select pg_has_role('web', 'reader', 'usage')"
outputs 'the old programs read earlier times' 55 \
    pagefs psql --pg-bindir "$older" "main@$earlier" -XAtc 'select sum(price) from item'
pg_stop "$T/plain/restored"
end_all
