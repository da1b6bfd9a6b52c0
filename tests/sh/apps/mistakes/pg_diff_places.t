#!/bin/bash
# tier: full
# postgres: each version
# pagefs pg diff on unusual clusters: another superuser and encoding, branches that have both gone
# on, a table with two segments, several databases, a login trigger, values that change with their
# type, wal_level=minimal, and a volume that isn't mounted.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq
cd "$T" || exit

v=$T/v m=$T/m port=$(free_port)
mkvol "$v" && mount_vol "$v" "$m" || bail 'no volume'
export PAGEFS_VOLUME=$v PGUSER=boss PGCLIENTENCODING=UTF8
data=$m/branches/main/data
pg_init "$data" -N -U boss -E LATIN1 &&
    printf '%s\n' wal_level=minimal max_wal_senders=0 >>"$data/postgresql.conf" &&
    pg_start "$data" "$port" autovacuum=off || bail 'no server'
sql "$port" 'create database shop' && sql "$port" "create type pair as (a int, b text);
    create table t (id pair primary key, word text); insert into t values ((1, 'a'), 'one');
    create table wide (id int primary key) with (fillfactor = 10);
    create type mood as enum ('sad'); create type moods as (list mood[]);
    create table felt (id int primary key, word moods); insert into felt values (5, '({sad})');
    create table whole (id int) partition by list (id);
    create table part partition of whole default; insert into whole values (6)" \
    -d shop || bail 'no tables'
if pg_since 17; then # it acts only in the servers of pg diff
    sql "$port" "create function note() returns event_trigger language plpgsql as \$\$ begin
        update public.t set word = random() where current_setting('jit') = 'off'; end \$\$;
        create event trigger note on login execute function note()" -d shop || bail 'no trigger'
fi
file=$data/$(sql "$port" "select pg_relation_filepath('wide')" -d shop)

# The first segment is a hole, and its pages count as empty.
pg_stop "$data" && truncate -s 1G "$file" && pg_start "$data" "$port" autovacuum=off &&
    sql "$port" 'insert into wide select generate_series(1, 100)' -d shop &&
    sql "$port" checkpoint && test -s "$file.1" || bail 'no second segment'

quietly pagefs branch create other
run pagefs pg start other --json
adopt "$(jq .pid <<<"$out")"
there=$(pagefs pg list --json | jq -r '.servers[] | select(.branch == "other") |
    "host=\(.sockets) port=\(.port) dbname=shop"')
quietly "$PGBIN/psql" -X "$there" -c "update t set word = 'grün'; delete from wide where id = 99"
sql "$port" "insert into t values ((2, 'é'), 'two')" -d shop
quietly pagefs pg stop other
pg_stop "$data" && umount_vol "$m" || bail 'no end'

run pagefs pg diff main other -t t -t wide --json
is "$(jq -r '.changes[] | select(.type == "row") | [.database, .change, .key.id, .new.word // "-"] |
    join(" ")' <<<"$out")$err" 'shop updated (1,a) grün
shop deleted (2,é) -
shop deleted 99 -' 'rows of both branches, in UTF-8'
run pagefs pg diff main other -f sql
is "$err" 'pagefs: this is for database shop' 'the SQL is for the database that differs'
pagefs pg diff main other -d shop -t t -f sql >diff.sql
says '^grün$' '... in its encoding' pagefs psql --throwaway main -d shop -XAtq -f diff.sql \
    -c '\encoding UTF8' -c 'select word from public.t'

mount_vol "$v" "$m" && pg_start "$data" "$port" autovacuum=off &&
    xid=$(sql "$port" "alter type mood rename value 'sad' to 'blue';
        alter table whole detach partition part; select txid_current()" -d shop) || bail 'no DDL'
json '[.changes[] | select(.type == "row") | .old.word // .old.id, .new.word // .change]' \
    '["({sad})","({blue})","6","deleted"]' 'a renamed label, and a detached partition' \
    pagefs pg diff "main@before-xid:$xid" main -d shop -t felt -t whole --json
pg_stop "$data" immediate
is "$(pagefs branch list -H | grep -c '^psql-')" 0 'no branch is left'
done_testing
