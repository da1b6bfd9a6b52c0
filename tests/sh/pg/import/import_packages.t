#!/bin/bash
# tier: full
# Dumps in zip and tar files, scripts with files beside them, and --keep-going, which must give
# what psql gives.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_postgres
need bsdtar zstd

port=$(free_port) m=$T/m
export PAGEFS_VOLUME=$T/v
pg_init "$T/prod" -N && pg_start "$T/prod" "$port" fsync=off || bail 'no server'
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main || bail 'no mount'
mkdir -m 1777 "$T/tmp" && mkdir -m 700 "$T/home" && cd "$T/home" || bail 'no directory'
import() { TMPDIR=$T/tmp pagefs import -R --set "unix_socket_directories=$PGSOCKETS" "$@" "$m"; }
ask() { pagefs psql main -XAtq -c "$@"; }

# ---- scripts and packages ------------------------------------------------------------------------

mkdir -p shöp/sql __MACOSX/shöp
echo 'create table orders (id int, name text); alter table orders owner to app' >shöp/sql/schema.sql
echo "1,O'Neil" >shöp/orders.csv
cat >shöp/sql/load.sql <<'SQL'
\ir schema.sql
\copy orders from 'orders.csv' csv
\copy orders from stdin csv
2,O'Hara
\.
SQL
echo junk | tee __MACOSX/shöp/other.sql >shöp/._other.sql
bsdtar -acf shop.zip shöp __MACOSX
fails 0 'found shöp/sql/load.sql' 'a zip file with a script, to be run in its top folder' \
    import shop.zip
outputs '... has all rows' "O'Neil,O'Hara" ask "select string_agg(name, ',') from orders"
mv shöp/orders.csv shöp/sql
ok "a script with its files beside it, below a directory that isn't for postgres" \
    import shöp/sql/load.sql
if test "$(id -u)" = 0; then
    chmod 600 shöp/sql/orders.csv
    fails 1 'names orders.csv, which .* may not read' "a file that psql can't read" \
        import shöp/sql/load.sql
fi

sql "$port" 'create table orders as select generate_series(1, 100) id'
"$PGBIN/pg_dump" -p "$port" -Fd -f backup -d postgres && chmod 500 backup || bail 'no dump'
ok 'a directory dump in tar.zst, through a pipe' import - < <(tar -c backup | zstd)
outputs '... has all rows' 100 ask 'select count(*) from orders'
chmod 700 backup

echo 'create table outside ();' >"$T/outside.sql" && ln -s "$T/outside.sql" dump.sql
fails 1 'has no dump' 'a link is not followed' import <(tar -c dump.sql)
echo '\ir dump.sql' >top.sql
fails 1 'dump.sql: No such file' '... also by a script' import <(tar -c top.sql dump.sql)
ln -s "$T/tmp" link && echo 'create table t ();' | tee a.sql >b.sql
fails 1 "can't be unpacked" '... nor written through' \
    import <(tar -c link a.sql --transform 's,^a,link/a,')
fails 1 "can't be unpacked" 'no entry leads upwards' \
    import <(tar -cP a.sql --transform 's,^,../,')
fails 1 'several dumps \((a|b).sql, (a|b).sql\)' 'two dumps' import <(tar -cz a.sql b.sql)
fails 1 "can't be unpacked" 'half a zip file' import <(head -c 300 shop.zip)
fails 1 'gzip|unpacked' 'a wrong checksum' import <(tar -cz a.sql | head -c -8 && printf %08d 0)
is "$(find "$T/tmp")" "$T/tmp" 'nothing is left behind'

# ---- --keep-going --------------------------------------------------------------------------------

# psql 15.18 runs the rows of a refused COPY as SQL. The semicolons keep them from the next line.
cat >faulty.sql <<SQL
pg_dump: warning: a stray line;
CREATE EXTENSION absent;
CREATE TABLE good (n int);
CREATE TABLE bad (n int, pad text);
COPY bad FROM stdin;
$(seq 9000 | sed "s/\$/\t$(printf %0999d 0)/")
wrong
\\.
COPY missing FROM stdin;
1;
\\.
BEGIN; INSERT INTO good VALUES (1); SELECT 1 / 0;
COPY good FROM stdin;
2;
\\.
COMMIT;
INSERT INTO good VALUES (3);
BEGIN; INSERT INTO good VALUES (4);
SQL
state='select (select array_agg(n) from good), (select count(*) from bad)'
"$PGBIN/psql" -Xq -p "$port" -f faulty.sql &>/dev/null
fails 1 'line 1: .*--keep-going' 'an error names the option' import <(sed 2d faulty.sql)
fails 4 'line 1: .*line 2: .*absent.*line 5: COPY bad.*COPY missing.*by zero.*no COMMIT' \
    '--keep-going lists the errors' import --keep-going faulty.sql
outputs '... and loads what psql does' "$(sql "$port" "$state")" ask "$state"
fails 4 'absent.sql.*incomplete' "... also with psql's commands" \
    import --keep-going - <<<$'\\ir /absent.sql\ncreate table late ();'
outputs '... to the end' 0 ask 'select count(*) from late'
pg_stop "$T/prod"
done_testing
