#!/bin/bash
# tier: full
# postgres: each version
# Tables are named without a server, as Postgres itself names them: from files that lag the WAL, and
# from the WAL alone. Also `pagefs pg du`, and what `pagefs diff` says about Postgres.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq

V=$T/v m=$T/m port=$(free_port)
root=$m/branches/main main=$m/branches/main/pg
export PAGEFS_VOLUME=$V

q() { sql "$port" "$1" -d "${2-postgres}"; }
snapshot() { quietly pagefs snapshot create "$1"; }

# by_server DATABASE: lines of path, schema and table, for the files of all its relations.
by_server() {
    q "with own as (select c.oid, coalesce(i.indrelid, c.oid) heap from pg_class c
                    left join pg_index i on i.indexrelid = c.oid where relpersistence <> 't')
       select regexp_replace(pg_relation_filepath(own.oid), '^pg_tblspc/\d+', ''),
           nspname, t.relname
       from own left join pg_class o on o.reltoastrelid = own.heap
       join pg_class t on t.oid = coalesce(o.oid, own.heap)
       join pg_namespace n on n.oid = t.relnamespace
       where pg_relation_filepath(own.oid) !~ '^global'" "$1" | sort
}

# same_names WHAT DATABASE…
same_names() {
    local database
    pagefs diff empty main --json >"$T/diff"
    for database in "${@:2}"; do
        jq -r --arg d "$database" '.files[] | select(.database == $d) |
            "\(.path | sub("^(pg/|space)"; ""))|\(.schema)|\(.table)"' "$T/diff" | sort >"$T/ours"
        by_server "$database" >"$T/theirs"
        is "$(comm -23 "$T/theirs" "$T/ours" | head) $(grep -c '|pg_class$' "$T/theirs")" ' 4' \
            "$1: all names in $database"
    done
}

# du_of JQ [OPTION…]: of the rows.
du_of() { pagefs pg du --json "${@:2}" | jq -r "[.rows[] | $1] | sort | join(\" \")"; }

mkvol "$V" && mount_vol "$V" "$m" || bail 'no mount'
install -d -o postgres "$root/space"
snapshot empty
fails 1 'no Postgres cluster' 'pg du without a cluster' pagefs pg du
pg_init "$main" -N || bail 'no cluster'
pg_start "$main" "$port" autovacuum=off bgwriter_lru_maxpages=0 max_prepared_transactions=2 \
    checkpoint_timeout=1h || bail 'no server'

# ---- pagefs diff ---------------------------------------------------------------------------------

q "create table orders (id int primary key, note text);
   insert into orders select n, 'x' from generate_series(1, 20000) n"
q checkpoint
snapshot before
q 'delete from orders'
run pagefs diff before main
like "$err" 'pagefs pg diff before main' 'diff says that the files lag'
q checkpoint
run pagefs diff before main
like "$out" "$(q "select pg_relation_filepath('orders')") +public.orders in postgres" \
    'it names the table beside its file'
is "$(pagefs diff before main -H | awk -F'\t' '{ print NF }' | sort -u)" 7 '-H has no new column'
is "$(control '{"op": "diff", "a": "before", "b": "main"}' |
    jq -c '[.b.unwritten, .files[].table] | unique')" '[null]' 'names are read only on request'

# ---- what only the WAL has -----------------------------------------------------------------------

q "create tablespace space location '$root/space'"
q "create schema s; create table s.\"we ird\" (a text primary key) tablespace space;
   do \$\$ begin for i in 1..150 loop
       execute format('create table many%s (a int)', i);
       execute format('alter table many%s rename to lots%s', i, i);
   end loop; end \$\$"
q 'begin; alter table lots1 rename to never; drop table lots2; create table nor (a int); rollback'
q 'begin; savepoint a; alter table lots3 rename to never; rollback to a;
   savepoint b; alter table lots4 rename to kept; release b; commit'
q "begin; alter table lots5 rename to prepared; prepare transaction 'p'"
q 'alter schema s rename to t; truncate lots6; alter table lots7 set tablespace space'
q 'vacuum pg_class'
q 'create database shop'
q 'create table cart (a text); insert into cart select generate_series(1, 1000)' shop
same_names 'from the WAL' postgres shop

# ---- catalogs in new files, and images of pages --------------------------------------------------

q 'alter system set full_page_writes = on'
methods=(on)
! pg_since 15 || methods=(pglz lz4 zstd)
snapshot running
for method in "${methods[@]}"; do
    q "alter system set wal_compression = $method" 2>/dev/null || continue
    quietly q 'select pg_reload_conf()'
    q checkpoint
    q "set wal_compression = $method;
       create table by_$method (a int); insert into by_$method values (1)"
    same_names "with $method" postgres
done
q "commit prepared 'p'"
for catalog in pg_namespace pg_class pg_index pg_attribute pg_database; do
    q "vacuum full $catalog"
done
q 'alter database shop rename to store'
q 'alter schema t rename to u; create table late (a text primary key)'
same_names 'after VACUUM FULL' postgres store

# ---- what transactions did -----------------------------------------------------------------------

# did SQL EXPECTED: the last transaction that pg log lists.
did() {
    snapshot "at$((++n_steps))"
    q "$1"
    json '[.transactions[].ddl[] | "\(.kind) \(.name)"] | sort | "[\(join(", "))]"' "[$2]" "$1" \
        pagefs pg log --since "at$n_steps" --json
}
n_steps=0
did 'truncate lots10' 'truncate lots10'
did 'vacuum full late' 'rewrite late'
did 'alter table lots11 alter a type text' 'alter lots11, rewrite lots11'
did 'truncate lots12; cluster late using late_pkey' 'rewrite late, truncate lots12'
did 'alter table lots13 add check (a > 0); alter table lots14 rename a to b' \
    'alter lots13, alter lots14'
did 'analyze lots15; grant select on lots15 to public; create temp table t (a text)' ''
q "begin; alter table lots16 add b int; drop table lots17; prepare transaction 'q'"
q checkpoint
did "commit prepared 'q'" 'alter lots16, drop lots17'
is "$(pagefs pg log --since before --table cart --json | jq -r '.transactions[].database')" shop \
    'a table in a new database, which had another name then'

# ---- pagefs pg du --------------------------------------------------------------------------------

q "create table doomed as select generate_series(1, 5000) a; alter table doomed rename to gone;
   insert into late select generate_series(1, 3000)"
q checkpoint
size=$(q "select pg_total_relation_size('late')")
is "$(du_of 'select(.table == "late") | .size_bytes')" "$size" 'du: with index and TOAST'
q 'drop table orders'
q 'vacuum full pg_class'
q 'drop table gone'
q 'vacuum full late'
q 'drop database store'
q checkpoint
is "$(du_of 'select(.dropped and .size_bytes == 0 and .history_bytes > 0) |
    "\(.database).\(.table)"')" 'postgres.gone postgres.orders store.cart' 'dropped tables'
is "$(du_of 'select(.table == "late") | .history_bytes > 100000')" true \
    'the old files of a table are its history'
is "$(du_of 'select(.kind == "wal" or .kind == "other") | .kind')" 'other wal' 'WAL and the rest'
snapshot quiet
q 'insert into lots9 values (1)'
q checkpoint
is "$(du_of 'select(.kind == "table" and .writes > 0) | .table' --since quiet)" lots9 '--since'
like "$(pagefs pg du main)" 'postgres +public.orders \(dropped\)' 'the table for people'
like "$(pagefs pg du -H)" $'\tdropped\t/pg\tpostgres\tpublic\torders\t-' '-H'
is "$(pagefs pg du -H --limit 2 | wc -l)" 2 '--limit'
quietly pagefs branch create child
outputs 'a new branch has no history of its own' '' \
    du_of 'select(.history_bytes > 0 and .kind != "other") | .kind' child
fails 1 'not in the history' '--since on another line' pagefs pg du main --since child

pg_stop "$main"
fails 0 '^$' 'diff has no warning where the files are complete' pagefs diff quiet main
done_testing
