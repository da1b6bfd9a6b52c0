#!/bin/bash
# tier: full
# postgres: each version
# pagefs pg log lists what each committed transaction did, under the names of that time, and
# pg.transaction the pages that one has touched.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq

V=$T/volume m=$T/m port=$(free_port)
main=$m/branches/main/pg
export PAGEFS_VOLUME=$V

# x SQL: run it as one transaction, and print its number.
x() { q "begin; select txid_current() as xid \\gset
$1; commit; \\echo :xid"; }
q() { "$PGBIN/psql" -p "$port" -XAtq -v ON_ERROR_STOP=1 <<<"$1"; }
log() { pagefs pg log -H "$@" 2>"$T/log.err" || diag "$(<"$T/log.err")" >&2; }
brief() { log "$@" | cut -f3-6,8 | tr '\t' ' '; }
xids() { log "$@" | cut -f2 | xargs; }
# did NAME SQL LINES: what the list has for some statements.
did() {
    local from
    from=$(q 'select clock_timestamp()')
    q "$2" >"$T/sql.out" || diag "failed: $2"
    is "$(brief --since "$from")" "$3" "$1"
}

mkvol "$V" && mount_vol "$V" "$m" || bail 'no mount'
fails 1 'no Postgres cluster' 'a branch without a cluster' pagefs pg log
pg_init "$main" -N --wal-segsize=1 || bail 'no cluster'
as_postgres "$PGBIN/pg_resetwal" -e 2 "$main" >"$T/.out"
printf '%s\n' >>"$main/postgresql.conf" 'wal_recycle = on' 'min_wal_size = 2MB' \
    'max_wal_size = 4MB' 'autovacuum = off' 'max_prepared_transactions = 2' \
    'full_page_writes = on' 'wal_compression = on' "wal_level = ${WAL_LEVEL:-replica}"
pg_start "$main" "$port" || bail 'no server'
tells 0 'No such transaction.*history begins at' 'nothing yet' pagefs pg log

# ---- rows ----------------------------------------------------------------------------------------

did 'a new table' 'create table t (n int, body text); create table u (n int unique)' \
    'postgres 0 0 0 CREATE TABLE public.t
postgres 0 0 0 CREATE TABLE public.u, CREATE INDEX public.u_n_key'
did 'COPY, TOAST and several tables' "copy t (n) from program 'seq 1000';
    insert into t select 0, string_agg(md5(n::text), '') from generate_series(1, 900) n;
    begin; update t set n = -n where n between 1 and 5; delete from t where n = 0;
    insert into u values (1); commit" 'postgres 1000 0 0 public.t
postgres 1 0 0 public.t
postgres 1 5 1 public.t ~5 -1, public.u +1'
did 'what is rolled back, locked or analyzed is left out' 'begin; delete from t; rollback;
    select from t for update; analyze t;
    begin; savepoint a; insert into u values (2); savepoint b; delete from t; rollback to b;
    insert into u values (3); release a; commit' 'postgres 2 0 0 public.u'
did 'ON CONFLICT' 'insert into u values (1), (4) on conflict do nothing' 'postgres 1 0 0 public.u'
# The index's expression is computed before the check, and again behind the speculative insertion.
q "create table s (n int); create sequence calls;
   create function sneak() returns void language sql as 'insert into s values (1)';
   create function step() returns void language plpgsql as
       \$\$ begin if nextval('calls') = 2 then perform sneak(); end if; end \$\$;
   create function key(n int) returns int immutable language plpgsql as
       \$\$ begin perform step(); return n; end \$\$;
   create unique index on s (key(n))"
did 'a speculative insertion that fails' 'insert into s values (1) on conflict do nothing' \
    'postgres 1 0 0 public.s'
did 'many subtransactions' "do \$\$ begin for i in 1..900 loop begin
    insert into s values (i + 1); perform 1 / (i % 3); exception when division_by_zero then end;
    end loop; end \$\$" 'postgres 600 0 0 public.s'

q "begin; delete from u where n > 2; savepoint a; update t set n = n; prepare transaction 'p'"
q "checkpoint; select pg_switch_wal(); checkpoint; insert into u values (7)" >"$T/.out"
pg_stop "$main" && pg_start "$main" "$port" || bail 'no restart'
q 'checkpoint; insert into u values (8)'
did 'a prepared transaction that began checkpoints ago is counted whole' "commit prepared 'p'" \
    'postgres 0 1000 2 public.t ~1000, public.u -2'

# ---- DDL -----------------------------------------------------------------------------------------

did 'rewrites change no rows' 'vacuum full t; alter table t alter n type bigint' \
    'postgres 0 0 0 REWRITE TABLE public.t
postgres 0 0 0 ALTER TABLE public.t, REWRITE TABLE public.t'
if pg_since 19; then
    sql "$port" 'create table packed as select generate_series(1, 50) n;
        alter table packed add primary key (n)'
    sql "$port" 'repack packed' && sql "$port" 'repack (concurrently) packed'
    is "$(pagefs pg log -H --kind rewrite -t packed | cut -f4-6 | xargs)" '0 0 0 0 0 0' \
        '... nor does REPACK'
fi
did '... but the statements around them do' 'begin; truncate t; insert into t values (1), (2);
    alter table t alter n type int; insert into t values (3); commit' \
    'postgres 3 0 0 TRUNCATE TABLE public.t, ALTER TABLE public.t, REWRITE TABLE public.t, public.t'
did '... also in a new table' 'begin; create table w as select 1 n; alter table w alter n type text;
    insert into w values (2); commit' 'postgres 2 0 0 CREATE TABLE public.w, public.w'
q "begin; truncate w; insert into w values (3); alter table w alter n type int using 1;
    prepare transaction 'p'; checkpoint"
is "$(from=$(x 'insert into u values (10)') && q "commit prepared 'p'" && brief -s "xid:$from")" \
    "postgres 1 0 0 $(printf '%s TABLE public.w, ' TRUNCATE ALTER REWRITE)public.w" \
    '... and before the last checkpoint'
did 'names of that time' 'delete from t; alter table t rename to "a
b"; truncate "a
b"; drop table "a
b"; grant select on u to public' 'postgres 0 0 3 public.t
postgres 0 0 0 ALTER TABLE public.a\nb (was public.t)
postgres 0 0 0 TRUNCATE TABLE public.a\nb
postgres 0 0 0 DROP TABLE public.a\nb
postgres 0 0 0 (only catalogs)'
did 'a database that is gone' 'create database shop; \c shop
    create table o as select 1; \c postgres
    drop database shop' 'shop 0 0 0 CREATE DATABASE shop
shop 1 0 0 CREATE TABLE public.o, public.o
shop 0 0 0 DROP DATABASE shop'

# ---- filters, and points -------------------------------------------------------------------------

q 'create table p (n int) partition by list (n); create table p1 partition of p for values in (1);
   create table p2 partition of p default partition by list (n); checkpoint'
from=$(x 'create table p22 partition of p2 default')
q 'insert into p values (1), (2); truncate p22; alter table p detach partition p1; delete from p1'
q 'drop table p22'
is "$(brief --since "xid:$from" --table p)" 'postgres 2 0 0 public.p1 +1, public.p22 +1
postgres 0 0 0 TRUNCATE TABLE public.p22
postgres 0 0 0 ALTER TABLE public.p1
postgres 0 0 0 DROP TABLE public.p22' 'a partitioned table includes its partitions of that time'

first=$(x 'create table big as select generate_series(1, 2260) n')
delete=$(x 'delete from big where n <= 226; savepoint a; delete from big where n > 2034;
    savepoint b; delete from big; rollback to b')
last=$(x 'insert into u values (9)')
is "$(xids --since "before-xid:$first")" "$first $delete $last" 'since a point, with the epoch'
is "$(xids --since "xid:$first" --until "before-xid:$last")" "$delete" 'between two'
is "$(xids --table public.big --kind delete --min-rows 452)" "$delete" 'by table, kind and size'
is "$(xids -d postgres -t big --min-rows 453)" "$first" '... which is too small now'
is "$(brief --database shop --min-rows 5)" 'shop 0 0 0 DROP DATABASE shop' 'no DROP is too small'
tells 0 "$first.*There are more" 'a limit' pagefs pg log -d postgres -t big --limit 1
fails 1 'no kind of change' 'an unknown kind' pagefs pg log --kind remove
before=$(pagefs pg log --json -d postgres -t big --kind delete | jq -r '.transactions[].before')
is "$before" "main@before-xid:$delete" 'the point before'

ask() { control "$(jq -nc "$1")"; }
is "$(ask "{op: \"pg.transaction\", xid: $((delete + 1))}" |
    jq -c '[.xid, (.subxids | length), .exact, (.files[] | .deleted, .blocks)]')" \
    "[$delete,1,true,452,[[0,0],[9,9]]]" 'the pages of a transaction'
is "$(ask "{op: \"pg.pages\", xids: [[$delete, $last]]}" | jq -c '[.files[].blocks]')" \
    '[[[0,0]],[[0,9]]]' '... and of several'

for command in log du; do
    fails 1 "only root and the volume's owner" "pg $command tells other users no names" \
        as_postgres pagefs pg $command -V "$m"
done

# ---- history -------------------------------------------------------------------------------------

all=$(log)
ok 'a branch' pagefs branch create dev --from "$before"
is "$(xids dev -d postgres -t big)" "$first" "... has its parent's history up to there"
pg_stop "$main" && ok 'a restore' pagefs branch restore main --to "$before"
pg_start "$main" "$port" || bail 'no server after the restore'
wait_for 60 q 'create temp table ready ()' 2>"$T/.out"
again=$(x 'update big set n = 0 where n = 1')
is "$(xids -d postgres -t big)" "$first $again" 'the list goes across it'
is "$(log --until "xid:$first")" "$(head -n-2 <<<"$all")" '... and is the same before it'

q "begin; insert into big values (1); prepare transaction 'old'; checkpoint"
pg_stop "$main" && cp -a "$main" "$main.copy" && pg_start "$main.copy" "$port" || bail 'no copy'
q "commit prepared 'old'"
fails 1 'several clusters' 'two clusters' pagefs pg log
says $'^[^\n]*main@/pg.copy:before-xid:[^\n]*began before the kept history[)]$' \
    'a transaction that began before the history does is marked' pagefs pg log -H -D pg.copy
pg_stop "$main.copy"
umount_vol "$m"
is "$(xids -D pg -d postgres -t big)" "$first $again" 'without a mount'
done_testing
