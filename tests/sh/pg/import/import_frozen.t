#!/bin/bash
# tier: full
# After the import of a dump, a copy has nothing to hint, freeze, vacuum or analyze.
. "$(dirname "$0")/../../lib.sh"
need_postgres

m=$T/m port=$(free_port)
export PAGEFS_VOLUME=$m
mkvol "$T/v" && mount_vol "$T/v" "$m" || bail 'no mount'

# The large table is loaded by another session. The last session is slow to exit, since it has
# temporary tables to drop, and only then reports the rows that it has inserted.
cat >"$T/dump.sql" <<SQL
CREATE DATABASE "it's shop";
ALTER DATABASE "it's shop" SET synchronous_commit = off;
\\connect "it's shop"
CREATE TABLE public.large (n int, note text);
COPY public.large (n, note) FROM stdin;
$(seq -f "$(printf '%%g\t%0400d' 0)" 33000)
\\.
CREATE TABLE public.parts (n int) PARTITION BY RANGE (n);
CREATE TABLE public."Odd ""part""" PARTITION OF public.parts DEFAULT;
CREATE TABLE public.toasted (n int PRIMARY KEY, body text);
ALTER TABLE public.toasted ALTER body SET STORAGE external;
INSERT INTO public.toasted SELECT n, repeat('x', 9000) FROM generate_series(1, 100) n;
DELETE FROM public.toasted WHERE n = 1;
CREATE MATERIALIZED VIEW public.summary AS SELECT n FROM public.toasted;
SELECT lo_from_bytea(77, 'large');
DO \$\$ BEGIN FOR i IN 1..60 LOOP
    EXECUTE format('CREATE STATISTICS public.s%s (ndistinct) ON n, body FROM public.toasted', i);
END LOOP; END \$\$;
INSERT INTO public.parts SELECT generate_series(1, 2000);
\\connect postgres
CREATE TABLE public.late (n int);
DO \$\$ BEGIN FOR i IN 1..150 LOOP
    EXECUTE format('CREATE TEMPORARY TABLE scratch%s (note text)', i);
END LOOP; END \$\$;
INSERT INTO public.late SELECT generate_series(1, 2000);
SQL
quietly pagefs import --set "unix_socket_directories=$PGSOCKETS" "$T/dump.sql" "$m" &&
    quietly pagefs branch create copy && quietly pagefs pg start copy -p "$port" || bail 'no copy'
adopt "$(head -n1 "$m/branches/copy/data/postmaster.pid")"

ask() { as_postgres "$PGBIN/psql" -XAtq -v ON_ERROR_STOP=1 -p "$port" -d "$1" -c "$2"; }
tables="pg_class c left join pg_stat_all_tables s on s.relid = c.oid
    where relkind in ('r', 'm', 't')"

is "$(ask "it's shop" 'select count(*) from large')" 33000 'the copy has the rows'
for database in postgres "it's shop" template1; do
    # From Postgres 16 on, COPY leaves empty pages, which VACUUM doesn't mark.
    ok "$database: all pages with rows are visible and frozen" ask "$database" "
        do \$\$ declare t record; pages int; begin
            for t in select c.oid::regclass as name, relallvisible,
                age(relfrozenxid) < age(c.xmin) as is_frozen from $tables
            loop
                execute format('select count(distinct (ctid::text::point)[0]) from %s', t.name)
                    into pages;
                assert t.is_frozen and t.relallvisible >= pages, t.name;
            end loop;
        end \$\$"
    outputs '... autovacuum has no work' '' ask "$database" "
        select c.relname from $tables and (n_dead_tup > 50 or n_ins_since_vacuum > 50 or
            n_mod_since_analyze > 50 and relkind <> 't' and c.relname <> 'pg_statistic')"
done
is "$(ask "it's shop" "select string_agg(distinct tablename, ' ') from pg_stats
    where schemaname = 'public'")" 'Odd "part" large summary toasted' 'the tables are analyzed'
is "$(ask postgres "select current_setting('autovacuum')")" on 'autovacuum stays on'
quietly pagefs pg stop copy
for dir in base global; do
    outputs "reading everything has changed no page in $dir" '' \
        diff -rq -x pg_internal.init -x pg_control "$m"/branches/{main,copy}/data/$dir
done
done_testing
