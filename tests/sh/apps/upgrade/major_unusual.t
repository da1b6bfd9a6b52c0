#!/bin/bash
# tier: integration
# pg upgrade of a cluster that has what commonly makes pg_upgrade go wrong. The two releases come
# with different versions of ICU.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../two_versions.sh"
need_two_postgres 15 17
need jq
data=$T/m/data port=$(free_port)
export PAGEFS_VOLUME=$T/v PGUSER=boss PGPASSWORD=x
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main &&
    pg_init "$data" -N --wal-segsize=1 -U boss -E LATIN1 --locale-provider=icu --icu-locale=de ||
    bail 'no cluster'
printf '%s\n' >>"$data/postgresql.conf" "shared_preload_libraries = 'pg_cron, pglogical'" \
    'max_prepared_transactions = 1' 'max_connections = 12' 'max_locks_per_transaction = 10' \
    'wal_level = logical'
quietly pagefs pg start main -p "$port" || bail 'no server'
quietly sql "$port" "alter role boss password 'x'; create extension pg_cron;
    create extension pglogical; select cron.schedule('0 0 1 1 *', 'vacuum');
    create table words (de text unique, sv text collate \"sv-x-icu\" unique,
                        fr text collate \"fr-x-icu\");
    create index hashed on words using hash (sv);
    create table parts (sv text collate \"sv-x-icu\") partition by range (sv);
    insert into words values (chr(228))"
echo 'local postgres all scram-sha-256' >"$data/pg_hba.conf"
quietly sql "$port" 'select pg_reload_conf()'
upgrade() { env -u PGUSER pagefs pg upgrade main "$@"; }

sql "$port" "begin; prepare transaction 'order-17'"
fails 1 "nothing was changed.*'order-17' in database postgres" 'a prepared transaction' upgrade
sql "$port" "commit prepared 'order-17'"
PGPASSWORD='' fails 1 PGPASSWORD 'without the password' upgrade

sql "$port" 'create role app login; alter role app set force_parallel_mode = off'
fails 1 'unrecognized.*force_parallel_mode' "a role's setting that the new version lacks" upgrade
sql "$port" 'alter role app reset all;
    alter role app set session_preload_libraries = auto_explain, old_snapshot'
fails 1 "role app couldn't log in.*old_snapshot" '... and such a library' upgrade
sql "$port" 'alter role app set session_preload_libraries = auto_explain'

json '[.changed, .obstacles.collations]' '[false,"public.parts in postgres"]' \
    'a changed collation stops it, if partitions use that' upgrade -j
is "$(grep -o 'rebuilds the index [a-z._]*' <<<"$err")" 'rebuilds the index public.hashed' \
    "... and only an index that can't be checked is rebuilt"

# This index was sorted by other rules, as if the library had changed.
sql "$port" "create table sorted (w text collate \"C\" unique);
    insert into sorted values ('a'), ('B');
    update pg_index set indcollation = '100' where indrelid = 'sorted'::regclass;
    update pg_attribute set attcollation = 100 where attname = 'w'"
sql "$port" "do 'begin for i in 1..1200 loop
    execute format(''create table t%s ()'', i); commit; end loop; end'"
fails 1 'out of shared memory' 'more tables than pg_dump can lock' "$PGBIN/pg_dump" -p "$port"
says 'has Postgres 17' '... are upgraded' upgrade --ignore collations
like "$err" 'sorted_w_key in postgres, since amcheck' '... an unsorted index is rebuilt'
like "$err" "template1 refuses the role boss, so it isn't analyzed" '... a closed database is named'
outputs '... and all is kept' '228|LATIN1|10|vacuum' sql "$port" "select ascii(de),
    getdatabaseencoding(), current_setting('max_locks_per_transaction'), command
    from words, cron.job"
fails 0 "pglogical's, are disabled" "a rollback also sees to pglogical's subscriptions" \
    upgrade --rollback --ignore commits
quietly pagefs pg stop main
done_testing
