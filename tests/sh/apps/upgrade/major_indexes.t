#!/bin/bash
# tier: integration
# An upgrade leaves no index that misses rows, and shows pg_upgrade's warnings.
# The oracles are a sequential scan and amcheck. NEW=19 chooses another new version.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
need_two_postgres 17 "${NEW-18}"
need jq
port=$(free_port)
export PAGEFS_VOLUME=$T/v PGCLIENTENCODING=UTF8
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main &&
    pg_init "$T/m/data" -N --wal-segsize=1 -E UTF8 --locale-provider=builtin \
        --builtin-locale=C.UTF-8 &&
    quietly pagefs pg start main -p "$port" || bail 'no server'
sql "$port" "create database plain template template0 locale_provider libc locale 'C.UTF-8'"

# Unicode 16, which Postgres 18 has, gives this letter a lower case, U+0264.
letter="U&'\\A7CB'"
for db in postgres plain; do
    quietly sql "$port" "create extension pg_trgm; create extension citext; create extension ltree;
        create extension unaccent; create extension amcheck;
        create table t (id serial primary key, word text, nocase citext, path ltree, ts tsvector);
        create function inner_fold(text) returns text immutable return lower(\$1);
        create function fold(text) returns text immutable language plpgsql
            as 'begin return public.inner_fold(\$1); end';
        create function bare(text) returns text immutable return unaccent('unaccent', \$1);
        insert into t (word, nocase, path) select w, w, 'Top.Science'
            from unnest(array[$letter, 'Émile', 'added', U&'\\210C', U&'\\03AC', 'z']) w;
        create unique index lowered on t (lower(word));
        create index wrapped on t (fold(word));
        create index partial on t (id) where word ~* U&'\\0264';
        create index collated on t (lower(word collate pg_c_utf8));
        create index nocase on t using hash (nocase);
        create index unaccented on t (bare(word));
        create index stems on t using gin (to_tsvector('english', word));
        create index trigrams on t using gin (word gin_trgm_ops);
        create index paths on t using gist (path);
        create index lengths on t (length(word));
        create table events (tag text);
        create function note() returns event_trigger language plpgsql
            as 'begin insert into public.events values (tg_tag); end';
        update pg_attribute set attoptions = null where attrelid >= 16384; -- see major_logical.t
        create event trigger note on ddl_command_end execute function note()" -d "$db"
done

# rebuilt DATABASE: the indexes that the last command has named.
rebuilt() { sed -n "s/.* rebuilds the index public.\(\w*\) in $1,.*/\1/p" <<<"$err" | xargs; }
says 'Expect about' 'the rehearsal' pagefs pg upgrade main --dry-run
is "$(rebuilt postgres)" 'collated lowered nocase partial paths stems unaccented wrapped' \
    '... names the indexes that fail their checks'
is "$(rebuilt plain)" 'collated paths stems unaccented' '... which are fewer with the C library'
like "$err" 'warning: the column public.t.ts in plain' '... and stored lexemes'
like "$err" 'pg_upgrade says:.*Unicode.*In database: postgres.*lowered.*extension' \
    "... and shows pg_upgrade's warning, with its list"
is "$(grep -cE ' ok$|vacuumdb|delete_old|pg_control|should not be inside' <<<"$err")" 0 \
    '... but not its routine output'

# This row arrives after the rehearsal has made its copy.
has_copy() { branches | grep upgrade-; }
spawn pagefs pg upgrade main
command=$!
wait_for 60 has_copy && kill -STOP "$command"
sql "$port" "insert into t (word) values (U&'\\0264')"
kill -CONT "$command"
wait "$command"
like "$? $(<"$T/spawn.$command.log")" \
    '^1 .*stopping Postgres.*indexes\): .*lowered.*runs Postgres 17' \
    'a row that becomes a duplicate makes the upgrade back out'
json '[.changed, .obstacles.indexes]' '[false,"public.lowered in postgres"]' \
    '... and stops the next one at its rehearsal' pagefs pg upgrade main -j
fails 1 'lowered in postgres can.t be rebuilt.* is duplicated.*--ignore indexes' \
    '... which names it' pagefs pg upgrade main --dry-run
says 'Expect about' '... and can be told to accept it' \
    pagefs pg upgrade main --dry-run --ignore indexes
sql "$port" "delete from t where word = U&'\\0264'"

says 'has Postgres' 'without that row, it succeeds' pagefs pg upgrade main
is "$(grep -c 'pg_upgrade says' <<<"$err")" 1 '... and shows the warning once'

no_indexes='set enable_indexscan = off; set enable_bitmapscan = off'
# count DATABASE CONDITION SETTINGS
count() { sql "$port" "$3; select count(*) from t where $2" -d "$1"; }
for db in postgres plain; do
    for condition in "lower(word) = lower($letter)" "fold(word) = fold($letter)" \
        "word ~* U&'\\0264'" "lower(word collate pg_c_utf8) = lower($letter collate pg_c_utf8)" \
        "nocase = $letter::citext" "bare(word) = bare(U&'\\210C')" "word ilike '%Émile%'" \
        "to_tsvector('english', word) @@ plainto_tsquery('english', 'added')" \
        "to_tsvector('english', word) @@ plainto_tsquery('english', 'Émile')" \
        "path ~ 'top@.*'"; do
        is "$(count "$db" "$condition" 'set enable_seqscan = off')" \
            "$(count "$db" "$condition" "$no_indexes")" "$db: $condition"
    done
    ok "$db: amcheck finds no fault" sql "$port" "select bt_index_check(c.oid, true) from pg_class c
        join pg_am a on a.oid = relam where amname = 'btree' and c.oid >= 16384" -d "$db"
    outputs "$db: no event trigger has fired" '' sql "$port" 'table events' -d "$db"
done
quietly pagefs pg stop main
done_testing
