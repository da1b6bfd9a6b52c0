#!/bin/bash
# tier: full
# sanitizers: address
# What a rehearsal says is destroyed is what the same SQL destroys on the original. And a migration
# doesn't pass by a way around the observer.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"
pg_since 15 || skip_all 'needs Postgres 15'
export PATH=$PGBIN:$PATH PAGEFS_VOLUME=$m

# Each runs in a schema of its own, with a table t, or a partitioned one if it names t1. Rows are
# known by their ids, which are up to 30 at first. They move by their column k.
undone="raise 'no'; exception when raise_exception then null"
cases=(
    'delete from t where id <= 7'
    'delete from t where id <= 3; delete from t where id <= 9'
    'begin; delete from t; rollback'
    'begin; savepoint s; delete from t; rollback to s; commit'
    'begin; delete from t; insert into t values (100); rollback; delete from t where id = 1'
    "do \$\$ begin delete from t; $undone; end \$\$"
    "do \$\$ begin truncate t; $undone; end \$\$; alter table t alter k type bigint"
    'begin; savepoint s; truncate t; rollback to s; alter table t alter k type bigint; commit'
    'delete from t where id <= 4; insert into t select generate_series(100, 200); vacuum full t'
    'delete from t where id <= 4; drop table t'
    'begin; truncate t; insert into t select generate_series(101, 130); commit'
    "do 'begin truncate t; insert into t select generate_series(101, 190);
     perform count(*) from t; end'"
    "do 'begin truncate t; alter table t alter k type bigint; end'"
    "do 'begin alter table t alter k type bigint; insert into t values (100); end'"
    "do 'begin delete from t where id <= 6; commit; perform 1 / 0; end'"
    "create function f() returns trigger language plpgsql as 'begin truncate t; return null; end';
     create table d (); create constraint trigger g after insert on d initially deferred
     for each row execute function f(); insert into d default values"
    "create function f() returns trigger language plpgsql
     as 'begin delete from t where id <= 8; return null; end';
     create table d (); create constraint trigger g after insert on d initially deferred
     for each row execute function f(); begin; insert into d default values; commit"
    'update t set k = 31 - k; select from t1'
    'update t set k = 30 where id <= 5; delete from t1'
    'begin; create table t3 partition of t default; update t set k = 99; drop table t1; commit'
    'with d as (delete from t1 returning id) insert into t select id, 20 from d'
    'delete from t; select from t1'
    'truncate t1, t2'
    'drop table t1'
    'drop table t1; drop table t2'
    'create table t3 partition of t default; update t set k = 99; drop table t3; select from t1'
    'create table gone (id int); with d as (delete from t1 returning id) insert into gone table d'
    'alter table t rename to old; create table t (like old) partition by range (k);
     alter table t attach partition old for values from (1) to (31);
     create table new partition of t default; update t set k = 99 where id <= 5'
)
for i in "${!cases[@]}"; do
    echo "create schema s$i; set search_path = s$i;"
    if [[ ${cases[i]} = *t1* ]]; then
        echo 'create table t (id int, k int) partition by range (k);
            create table t1 partition of t for values from (1) to (11);
            create table t2 partition of t for values from (11) to (31);'
    else
        echo 'create table t (id int, k int);'
    fi
    echo 'insert into t select n, n from generate_series(1, 30) n;'
    echo "set search_path = s$i; ${cases[i]};" >&3
done >"$T/schema.sql" 3>"$T/migration.sql"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop autovacuum=off fsync=off max_prepared_transactions=1 <"$T/schema.sql"
sql "$port" 'create materialized view m as select n, now() from generate_series(1, 10000) n;
    create unique index on m (n); create table tool (n int); insert into tool values (1);
    create role app login; create table own as select 1 n; alter table own owner to app;
    create table private as select 1 n; alter table private owner to app;
    alter table private enable row level security, force row level security' -d shop
sql "$port" 'create table other (a int)' && sql "$port" 'create database third template template0'
rehearse() { pagefs rehearse -d shop --set fsync=off "$@"; }

rehearse --json --max-lock 1h -- psql -Xqf "$T/migration.sql" >"$T/report" 2>"$T/errors"
is "$(jq -c '[.incomplete, .exit_status]' "$T/report")" '[null,0]' 'a rehearsal' ||
    diag "$(<"$T/errors")"
says '^[0-9]+ partitions of s22.t are truncated, with 30 rows' 'partitions count together' \
    jq -r '.findings[] | select(.table == "s22.t" and .kind == "destroyed").text' "$T/report"

# ---- ways around the observer --------------------------------------------------------------------

psql=(psql -Xq -v ON_ERROR_STOP=1)
prints 1 's0.t \(new\) is dropped, with 20 values' "a table that takes another's name is seen" \
    rehearse --max-destroyed 0 -- "${psql[@]}" \
    -c 'create table s0.n as select * from s0.t limit 20' -c 'alter table s0.t rename to old' \
    -c 'alter table s0.n rename to t' -c 'create schema n; create table n.t (a int)' \
    -c 'alter schema s1 rename to old' -c 'alter schema n rename to s1' \
    -c 'create table s17.t3 partition of s17.t default' \
    -c "begin; alter table s0.t drop k; lock s1.t, s17.t3, s0.old; select pg_sleep(1.1); commit"
like "$out" 'error: s0.t \(new\) is locked[^:]*: 1.0 s\). In production it gets' \
    '... with its locks and writes'
like "$out" 'error: s1.t \(new\) is locked' '... also by the name of its schema'
unlike "$out" 'error: s0.t is locked' '... while the old one no longer counts'
like "$out" 'error: s17.t3 is locked' '... and so is a new partition'

prints 1 'error: s17.t2 loses 10 rows' "a table's losses add up" \
    rehearse --max-destroyed 19 -- "${psql[@]}" -c 'drop table s17.t1' \
    -c 'delete from s17.t where id > 20' -c 'begin; lock s17.t; commit'
unlike "$out" 's17.t2 is locked' '... and its lock stands for those of its partitions'
prints 0 'Held EXCLUSIVE on public.m for [0-9. s]+, which blocks no reads' \
    'nobody writes to a materialized view, or to an ignored table' \
    rehearse --max-destroyed 0 --ignore 'tool$' -- "${psql[@]}" \
    -c 'begin; truncate tool; refresh materialized view concurrently m' \
    -c 'select pg_sleep(1.1); commit'
prints 125 'private may have been truncated' "a table that can't be counted" \
    rehearse --role app -- "${psql[@]}" -c "do 'begin truncate private; end'"
prints 125 "own can't be counted any more" '... and one that could be counted only at first' \
    rehearse --role app -- "${psql[@]}" -c "do 'begin delete from own;
        alter table own enable row level security, force row level security; commit;
        raise exception ''late''; end'"

cat >"$T/queue.sh" <<'EOF'
await() { until psql -XAtc "select 1 from pg_locks where $1" | grep -q 1; do :; done; }
{
    echo 'begin; table s0.t;'
    await 'not granted'
    echo 'select pg_sleep(1.1); commit'
} | psql -Xqo /dev/null &
await "relation = 's0.t'::regclass"
psql -Xqc 'alter table s0.t add a int'
wait
EOF
prints 1 'error: s0.t is locked against reads and writes' 'a lock that waits keeps others waiting' \
    rehearse -- bash "$T/queue.sh"

prints 125 'also changes tables in database postgres' "another database doesn't pass unseen" \
    rehearse -- "${psql[@]}" -c select -c '\c postgres' -c 'drop table other'
prints 125 'database third is gone' '... nor does its end' \
    rehearse -- "${psql[@]}" -c 'drop database third'
prints 0 'Only the tables of database shop' '... but a tool may read one, and make one of its own' \
    rehearse -- "${psql[@]}" -c select -c '\c postgres' -c 'table other' \
    -c 'create database shadow template template0' -c '\c shadow' -c 'create table t ()'
prints 125 'a prepared transaction keeps its locks' 'two-phase commit' \
    rehearse -- "${psql[@]}" -c "begin; lock s0.t; prepare transaction 'x'" -c "commit prepared 'x'"
prints 125 'changes standard_conforming_strings' "a query that can't be split" \
    rehearse -- psql -Xqc "set standard_conforming_strings = off; select 'a\\b'"

# ---- the oracle ----------------------------------------------------------------------------------

quietly psql -Xq -p "$port" -f "$T/migration.sql" shop
mapfile -t reported < <(jq -r --argjson n "${#cases[@]}" '
    [.findings[] | select(.kind == "destroyed")] as $losses | range($n) | "s\(.)." as $schema |
    [$losses[] | select(.table | startswith($schema)).amount] | add // 0' "$T/report")
for i in "${!cases[@]}"; do
    left=$(sql "$port" "select count(*) from s$i.t where id <= 30" -d shop 2>/dev/null)
    is "${reported[i]}" "$((30 - ${left:-0}))" "${cases[i]//$'\n'/}"
done
done_testing
