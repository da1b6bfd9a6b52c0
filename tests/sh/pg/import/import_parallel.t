#!/bin/bash
# tier: full
# sanitizers: yes
# A large dump is loaded outside the volume, by several sessions and without WAL, and gives what
# psql makes of it. The load keeps to the volume's disk and to its share of the space.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need_namespace

port=$(free_port) copy=$(free_port) disk=$T/disk m=$T/m
mkdir "$disk" "$T/elsewhere" && mount -t tmpfs -o size=6G,mode=755 disk "$disk" || bail 'no disk'
mkvol "$disk/v" && mount_vol "$disk/v" "$m" || bail 'no mount'
export PAGEFS_VOLUME=$m TMPDIR=$T/elsewhere
data=$m/branches/main/data

# In a cgroup of 128 MiB, a table is split after 8 MiB.
mount -t tmpfs -o mode=755 cgroups /sys/fs/cgroup || bail 'no cgroups'
group=/sys/fs/cgroup$(sed -n -e 's,^[0-9]*:memory:,/memory,p' -e 's/^0:://p' /proc/self/cgroup |
    head -n1)
mkdir -p "$group" && echo $((128 << 20)) >"$group/memory.high"

pg_init "$T/prod" -N && pg_start "$T/prod" "$port" fsync=off || bail 'no server'
"$PGBIN/psql" -Xq -p "$port" -v ON_ERROR_STOP=1 <<'SQL' || bail 'no database'
create table huge as select n, repeat(md5(n::text), 30) as pad from generate_series(1, 40000) n;
create table "Large one" (n serial primary key, pad text,
    twice int generated always as (2 * n) stored);
insert into "Large one" select * from huge where n <= 2000;
create table parts (n int primary key, pad text) partition by hash (n);
create table part0 partition of parts for values with (modulus 2, remainder 0);
create table part1 partition of parts for values with (modulus 2, remainder 1);
insert into parts select * from huge where n <= 3000;
create table small (n int references "Large one");
insert into small values (1);
create index on huge (n);
create index on huge (left(pad, 5));
SQL
dump() { "$PGBIN/pg_dump" -p "$port" "$@"; }
dump -Fc >"$T/custom" && dump >"$T/plain" || bail 'no dump'

import() { pagefs import -R --force --set "unix_socket_directories=$PGSOCKETS" "$@" "$m"; }
start() { quietly pagefs pg start main -p "$copy" && adopt "$(head -n1 "$data/postmaster.pid")"; }
stop() { quietly pagefs pg stop main; }
ask() { as_postgres "$PGBIN/psql" -XAtq -v ON_ERROR_STOP=1 -p "$copy" -d postgres -c "$@"; }
content() { as_postgres "$PGBIN/pg_dump" -d postgres -p "$1" | grep -v '^\\.*restrict' | sort; }
content "$port" >"$T/wanted"
is_whole() { diff -q "$T/wanted" <(content "$copy"); }
loads() { find "$disk" "$TMPDIR" -name 'pagefs-load-*' -prune -printf '%h\n'; }
journaled_mib() { pagefs status -j | jq '.branches[0].store.payload_bytes / 1048576 | floor'; }

# ---- the load ------------------------------------------------------------------------------------

ok 'an archive is imported' import "$T/custom"
outputs '... and leaves nothing beside the volume' '' loads
is "$(($(journaled_mib) <= $(du -sm --apparent-size "$data" | cut -f1)))" 1 \
    '... which has got each page once'
says 'wal_level setting: *replica' '... and can be a standby' "$PGBIN/pg_controldata" "$data"
start
ok '... with all of it' is_whole
outputs 'a large table keeps its order' t \
    ask 'select array_agg(n) = array_agg(n order by n) from "Large one"'
! pg_since 14 || outputs 'rows need no WAL, not even to be frozen' 0000000000000000 \
    ask "select encode(pg_read_binary_file(pg_relation_filepath('huge'), 0, 8), 'hex')"
outputs 'a huge one is split' t ask 'select count(distinct xmin::text) > 5 from huge'
stop

fails 1 'COPY public.huge.*invalid input' 'a bad row in a later job fails the import' \
    import <(sed 's/^39999\t/x\t/' "$T/plain")
fails 4 'COPY public.huge' '... or with --keep-going, all rows of its table' \
    import --keep-going <(sed 's/^39999\t/x\t/' "$T/plain")
start
outputs '... and of no other' '0|2000' ask 'select (select count(*) from huge), count(*)
    from "Large one"'
stop

# ---- rows that depend on others ------------------------------------------------------------------

rows() { seq "$1" "$2" | sed "s/\$/\t$(printf %0999d 0)/"; }
cat >"$T/by-hand.sql" <<SQL
CREATE TABLE seeded (n int, pad text);
INSERT INTO seeded VALUES (0, 'first');
COPY seeded FROM stdin;
$(rows 1 500)
\\.
CREATE TABLE twice (n int, pad text);
COPY twice FROM stdin;
$(rows 1 500)
\\.
COPY twice FROM stdin;
$(rows 501 1000)
\\.
CREATE TABLE numbered (id serial, n int, pad text);
COPY numbered (n, pad) FROM stdin;
$(rows 1 20000)
\\.
CREATE TABLE known (n int, pad text);
CREATE FUNCTION is_known(int) RETURNS bool LANGUAGE sql
    AS 'select exists (select from public.known where n = \$1)';
CREATE TABLE checked (n int CHECK (is_known(n)));
COPY known FROM stdin;
$(rows 1 5000)
\\.
COPY checked FROM stdin;
5000
\\.
SQL
ok 'a script by hand' import "$T/by-hand.sql"
start
outputs '... keeps the rows that a table has already' '501|1000' \
    ask 'select (select count(*) from seeded), count(*) from twice'
outputs '... and numbers rows as psql would' t ask 'select bool_and(id = n) from numbered'
stop

! pg_since 14 || {
    cat >"$T/generated.sql" <<SQL
-- PostgreSQL database dump
CREATE TABLE known (n int, pad text);
CREATE FUNCTION known_rows(int) RETURNS bigint IMMUTABLE LANGUAGE plpgsql
    AS 'begin return (select count(*) from public.known); end';
CREATE TABLE counted (n int, seen bigint GENERATED ALWAYS AS (known_rows(n)) STORED);
COPY known FROM stdin;
$(rows 1 5000)
\\.
COPY counted (n) FROM stdin;
0
\\.
CREATE STATISTICS faulty ON (1 / n) FROM counted;
-- PostgreSQL database dump complete
SQL
    fails 0 'ANALYZE has failed.*division' 'a failing statistic' import "$T/generated.sql"
    outputs 'a generated column sees the tables before it' 5000 \
        pagefs psql main -XAtq -d postgres -c 'select seen from counted'
}

# ---- where the load is ---------------------------------------------------------------------------

killed_import() { PAGEFS_FAILPOINT=dump-loaded-outside import "$T/custom" 2>/dev/null; }
killed_import
outputs 'a killed import has loaded beside the volume' "$disk" loads
outputs '... and the earlier import stays' 5000 \
    pagefs psql main -XAtq -d postgres -c 'select count(*) from known'
mkdir -p "$disk/pagefs-load-export/.incomplete"
ok 'the next import' import - <<<'CREATE TABLE t ();'
ok '... keeps a directory that only has such a name' rm -r "$disk/pagefs-load-export"
outputs '... removes what that has left' '' loads

chmod 700 "$disk"
ok "if Postgres can't get there, it loads on the mount, and not on another disk" killed_import
chmod 755 "$disk"

free_kib=$(df -k --output=avail "$disk" | tail -n1)
fallocate -l $((free_kib - (2048 + 120) * 1024))K "$disk/other" || bail 'no full disk'
fails 0 'starting over on the volume' 'a load that outgrows its share starts over' \
    import "$T/custom"
outputs '... and gives the space back' '' loads
start
ok '... with all of it' is_whole
stop
pg_stop "$T/prod"
done_testing
