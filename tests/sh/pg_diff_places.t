#!/bin/bash
# pagefs pg diff on unusual clusters: another superuser and encoding, branches that have both gone
# on, a table with two segments, several databases, and a volume that isn't mounted.
. "$(dirname "$0")/lib.sh"
need_postgres
need jq
cd "$T" || exit

v=$T/v m=$T/m port=$(free_port)
mkvol "$v" && mount_vol "$v" "$m" || bail 'no volume'
export PAGEFS_VOLUME=$v PGUSER=boss PGCLIENTENCODING=UTF8
data=$m/branches/main/data
pg_init "$data" -N -U boss -E LATIN1 && pg_start "$data" "$port" autovacuum=off || bail 'no server'
sql "$port" 'create database shop' && sql "$port" "create type pair as (a int, b text);
    create table t (id pair primary key, word text); insert into t values ((1, 'a'), 'one');
    create table wide (id int primary key) with (fillfactor = 10)" -d shop || bail 'no tables'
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
says '^grün$' '... in its encoding' pagefs psql main -d shop -XAtq -f diff.sql \
    -c '\encoding UTF8' -c 'select word from public.t'
is "$(pagefs branch list -H | grep -c '^psql-')" 0 'no branch is left'
done_testing
