#!/bin/bash
# The downtime of `pagefs pg upgrade` from Postgres 15 to 17: the longest time between two commits
# of a client. As root, after tests/fetch-postgres.sh for both:
#
#     PAGEFS_BIN=$PWD/build/gcc-release/bin tests/bench/major_upgrade.t SCALE [TABLES [TEXTS]]
#
# SCALE is pgbench's. Each of the further tables is empty, and has a primary key. TEXTS is the
# number of rows in a table with four indexes on text, to which each commit adds one more.
. "$(dirname "$0")/../sh/lib.sh"
. "$(dirname "$0")/../sh/two_versions.sh"
need_two_postgres 15 17

port=$(free_port)
export PAGEFS_VOLUME=$T/v
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main && pg_init "$T/m/data" -N &&
    quietly pagefs pg start main -p "$port" &&
    quietly "$PGBIN/pgbench" -p "$port" -iqs "${1:?which scale}" || bail 'no server'
seq -f 'create table t%g (n int primary key);' "${2-0}" | "$PGBIN/psql" -p "$port" -Xq
sql "$port" 'create table acked (n int primary key)'
test -z "${3-}" || sql "$port" "create extension pg_trgm;
    create table texts as select left(md5(n::text), 12) || ' word' as t
        from generate_series(1, $3) n;
    create index on texts (t); create index on texts (lower(t));
    create index on texts using gin (to_tsvector('english', t));
    create index on texts using gin (t gin_trgm_ops);
    create function add_text() returns trigger language plpgsql
        as 'begin insert into texts values (new.n); return new; end';
    create trigger add_text after insert on acked for each row execute function add_text()"
sql "$port" checkpoint
diag "$(sql "$port" "select pg_size_pretty(pg_database_size('postgres'))")"

writer_start "$port"
SECONDS=0
says 'has Postgres 17' 'the upgrade' pagefs pg upgrade main
diag "the whole command: $SECONDS s"
writer_goes_on
diag "$(grep downtime <<<"$out")"
diag "$(awk 'NR > 1 && $2 - last > most { most = $2 - last } { last = $2 }
    END { printf "for the client: %.1f s", most }' "$T/acked")"
is "$(lost "$port")" 0 'no commit is lost'
writer_stop
quietly pagefs pg stop main
done_testing
