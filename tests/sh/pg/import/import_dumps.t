#!/bin/bash
# tier: full
# Each form of a dump gives the database that it was made from, and an incomplete one is refused.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_postgres
need zstd lz4 strace

port=$(free_port) copy=$(free_port) m=$T/m
export PAGEFS_VOLUME=$T/v
install -d -o postgres "$T/space"
pg_init "$T/prod" -N && pg_start "$T/prod" "$port" fsync=off || bail 'no server'
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main || bail 'no mount'
"$PGBIN/psql" -Xq -p "$port" -v ON_ERROR_STOP=1 -v "space=$T/space" <<'SQL' || bail 'no database'
create role app;
create role "odd ""one"", too" in role app;
create role admin superuser;
create tablespace far location :'space';
create database "it's shop" owner app;
\c "it's shop"
create table orders (id int primary key, "no;te" text default E'a;\n\\.\n''--') tablespace far;
insert into orders values (1, default), (2, E'é\r\n'), (3, null);
alter table orders owner to app;
grant select on orders to "odd ""one"", too";
create view grouped as select * from orders group by id;
create rule twice as on delete to orders do (notify a; notify b);
create function tricky() returns text language sql as $f$ select $$;
COPY orders FROM stdin;
DROP TABLE orders;$$ $f$;
create function noop() returns event_trigger language plpgsql as 'begin end';
create event trigger noop on sql_drop execute function noop();
alter event trigger noop owner to admin;
do $$ begin perform lo_from_bytea(77, 'large'); end $$;
create role keeper;
alter large object 77 owner to keeper;
SQL
export PGDATABASE="it's shop"
! pg_since 14 || sql "$port" 'create function atomic(n int) returns int
    begin atomic select 1; select case when n > 0 then 1 end; end'

dump() { "$PGBIN/pg_dump" -p "$port" "$@"; }
import() {
    pagefs import -R --set autovacuum=off --set "unix_socket_directories=$PGSOCKETS" "$@" "$m"
}
start() { quietly pagefs pg start main -p "$copy" && adopt "$(head -n1 "$m/data/postmaster.pid")"; }
stop() { quietly pagefs pg stop main; }
ask() { as_postgres "$PGBIN/psql" -XAtq -p "$copy" -c "$@"; }
content() { as_postgres "$PGBIN/pg_dump" --no-tablespaces -p "$@" | grep -v '^\\.*restrict'; }
# arrived [DATABASE]. The next import replaces a cluster whose server has run, but only read.
arrived() {
    start && ok '... with all of it' diff "$T/wanted" <(content "$copy" "$@")
    stop
}
content "$port" >"$T/wanted" && dump >"$T/plain" && dump -Fc >"$T/custom" || bail 'no dump'

# ---- forms ---------------------------------------------------------------------------------------

dump -Fd -f "$T/dir"
fails 0 'tablespaces are merged' 'a directory with mode 700' import "$T/dir"
arrived
ok 'pg_dumpall --clean, through zstd and a pipe' \
    import - < <("$PGBIN/pg_dumpall" -p "$port" --clean | zstd)
arrived
dump --clean | sed -E '/^(--|\\.*restrict)/d; s/^SET lock_t.*/SET transaction_timeout = 0;/
    s/$/\r/' | lz4 >"$T/edited"
fails 0 'looks complete' '--clean, newer, without comments, CRLF, lz4' import "$T/edited"
arrived postgres
ok 'a compressed tar' import <(dump -Ft | gzip)
arrived
ok 'INSERTs and quoted names in UTF-16' \
    import <(dump -C --clean --inserts --quote-all-identifiers | iconv -fUTF-8 -tUTF-16)
arrived
PGHOSTADDR=no-address ok "psql's commands, and a variable that leads elsewhere" \
    import <(echo '\set unused 1' && dump --no-tablespaces)
arrived postgres
fails 0 'no schema typo to exclude' 'a URL' import --exclude-schema typo \
    --logical "host=$PGSOCKETS port=$port dbname='it\\'s shop'"
arrived

ok 'CR line ends, and a blank after the rows' \
    import <(sed '/^COPY public/,/^$/s/^\\\.$/& /' "$T/plain" | tr '\n' '\r' | gzip)
arrived postgres
mkdir "$T/parts" && dump --section=pre-data >"$T/parts/9-schema.sql" &&
    dump --section=data --section=post-data | gzip >"$T/parts/10-data.sql.gz" || bail 'no parts'
ok 'a directory of numbered scripts' import "$T/parts"
arrived postgres
ok 'a script, a placeholder and an archive' import "$T/parts/9-schema.sql" <(echo '-- later') \
    <(dump -Fc --section=data --section=post-data)
arrived postgres
ok 'two archives and a script, which goes on in their database' \
    import <(dump -Fc --section=pre-data) <(dump -Fc --section=data) \
    <(echo '\set unused 1' && dump --section=post-data)
arrived

# ---- refusals ------------------------------------------------------------------------------------

for last in '^DROP TABLE' '^COPY public' '^GRANT'; do
    fails 1 'cut short' "a dump that ends at $last" import <(sed "/$last/q" "$T/plain")
done
fails 1 'cut short' '... also without comments' \
    import <(sed -E '/^(--|\\.*restrict)/d; /^COPY public/q' "$T/plain")
fails 1 'short.sql: it is cut short' '... also in a second file' import "$T/parts/9-schema.sql" \
    "$(dump -a | sed '/^COPY public/q' >"$T/short.sql" && echo "$T/short.sql")"
fails 1 'schema first' 'data before its schema' import <(dump -a) "$T/parts/9-schema.sql"
fails 1 'name the volume after' 'a forgotten volume' pagefs import "$T"/parts/{9,10}-*
fails 1 'no dump or script.*typo' 'a missing file' import "$T/plain" "$T/typo"
echo 'DROP TABLE public.orders CASCADE;' >"$T/parts/10-undo.sql"
fails 1 'give no order.*10-undo' 'two scripts with the same number' import "$T/parts"
mv "$T/parts/10-undo.sql" "$T/parts/drop.sql"
fails 1 'give no order.*drop.sql' 'a directory whose scripts have no order' import "$T/parts"
fails 1 'cut short' 'gzip without its checksum' import <(gzip <"$T/plain" | head -c-4)
fails 1 'damaged' 'half an archive' import <(head -c2000 "$T/custom")
fails 1 'creates nothing' 'an empty file' import /dev/null
fails 1 "isn't text" 'a program' import /bin/true
fails 1 'NUL bytes.*iconv' 'UTF-16 without a mark' import <(iconv -fUTF-8 -tUTF-16LE "$T/plain")

start && ask 'create table mine ()' -d postgres
fails 1 'a server runs' 'a running server is not replaced' import --force "$T/custom"
stop
fails 1 'give --force' '... nor what it has written' import "$T/custom"
quietly import --force "$T/custom" &&
    quietly as_postgres "$PGBIN/postgres" --single -D "$m/data" postgres <<<'create table mine ()'
fails 1 'give --force' '... also in single-user mode' import "$T/custom"
fails 1 'give --force' "... or if the import's mark can't be read" \
    env ASAN_OPTIONS=detect_leaks=0 strace -f -o /dev/null -P "$m/data/pagefs.dump" \
    -e inject=read:error=EIO pagefs import -R "$T/custom" "$m"
quietly pagefs snapshot create kept && quietly import --force "$T/custom"
outputs 'a snapshot keeps what --force replaces' mine \
    pagefs psql kept -XAtq -d postgres -c "select to_regclass('mine')"

# ---- what this machine lacks, and a large table --------------------------------------------------

rows() { seq "$1" | sed "s/\$/\t$(printf %0999d 0)/"; }
cron=$(test ! -e "$PGBIN/../lib/pg_cron.so" || echo 'CREATE EXTENSION pg_cron;')
cat >"$T/foreign" <<SQL
CREATE DATABASE far WITH TEMPLATE = template0 ENCODING = 'UTF8' LOCALE = 'xx_XX.UTF-8';
\\connect far
CREATE SCHEMA public;
CREATE SCHEMA provider;
CREATE EXTENSION IF NOT EXISTS absent WITH SCHEMA public;
$cron
CREATE TABLE provider.secrets (n int);
CREATE TABLE public.vectors (v public.absent);
CREATE TABLE public.big (id int, pad text COLLATE pg_catalog."xx_XX");
COPY public.vectors (v) FROM stdin;
1
\\.
COPY public.big (id, pad) FROM stdin;
$(rows 13000)
\\.
ALTER TABLE ONLY public.big ADD CONSTRAINT big_pkey PRIMARY KEY (id);
CREATE INDEX second ON public.big USING btree (id);
COMMENT ON INDEX public.second IS 'after its batch';
ALTER DATABASE far SET of_the_future TO 1;
CREATE SUBSCRIPTION feed CONNECTION 'host=$T' PUBLICATION p WITH (connect = false);
SQL
options=(--force --set work_mem=5MB --exclude-schema provider)
fails 1 'xx_XX.UTF-8.*--locale C.UTF-8' 'a missing locale' import "${options[@]}" "$T/foreign"
fails 1 "Linux doesn't have: give --locale" '... of Windows' \
    import "${options[@]}" <(sed 's/xx_XX.UTF-8/English_United States.1252/' "$T/foreign")
options+=(--locale C.UTF-8)
fails 1 '--exclude-extension absent' 'a missing extension' import "${options[@]}" "$T/foreign"
unlike "$err" restoring '... is named before the load'
options+=(--exclude-extension absent)
fails 0 'left out.*TABLE public.vectors.*of_the_future.*subscription feed' 'omissions are named' \
    import "${options[@]}" "$T/foreign"
fails 1 pg_future 'nothing is left out of a transaction' \
    import - <<<'BEGIN; CREATE TABLE t (); GRANT pg_future TO app; COMMIT;'
fails 1 'COPY public.big.*invalid input' 'an error in a job counts' \
    import "${options[@]}" <(sed 's/^12999/x/' "$T/foreign")
start
outputs 'all rows arrive' '13000|84506500|2||5MB' ask "select count(*), sum(id),
    (select count(*) from pg_indexes where tablename = 'big'),
    to_regnamespace('provider'), current_setting('work_mem') from big" -d far
stop
pg_stop "$T/prod"
done_testing
