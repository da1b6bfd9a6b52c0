#!/bin/bash
# tier: full
# The image's entry point against what the postgres image documents and does. Each table has a
# question for the server, and the answer that the postgres image gives.
. "$(dirname "$0")/../../image_lib.sh"
need xz zstd

# table USER:PASSWORD DATABASE: reads lines of "WHAT | SQL | ANSWER".
table() {
    local what sql answer
    while IFS='|' read -r what sql answer; do
        outputs "${what%% }" "${answer# }" ask "$1" "$2" "$sql"
    done
}
order="select string_agg(n, ' ' order by n) from unnest('{Zoe,carl,Bob}'::text[]) n"

# ---- variables and scripts -----------------------------------------------------------------------

new_service POSTGRES_USER=app POSTGRES_PASSWORD_FILE=/tmp/secret POSTGRES_DB=shop OWN=mine \
    TZ=Asia/Tokyo PGDATA=/var/lib/postgresql/data
echo secret >"$root/tmp/secret"
cd "$scripts" || exit
echo 'create table steps (n serial, what text); create table template ()' >10.sql
step() { echo "insert into steps (what) values ('$1');"; }
step gz | gzip >11.sql.gz && step xz | xz >12.sql.xz && step zst | zstd -q >13.sql.zst
step ignored >14.txt
echo 'export REGION=north; helper() { echo shared; }; cd /tmp' >20-sourced.sh
cat >21-sourced.sh <<'SH'
"${psql[@]}" -c "insert into steps (what) values ('$(helper)'), ('$PWD'), ('$(id -un)'), ('$OWN')"
docker_process_sql <<<"insert into steps (what) values ('$POSTGRES_PASSWORD'), ('$PGDATA')"
psql -v ON_ERROR_STOP=1 --username "$POSTGRES_USER" --dbname template1 \
    -c 'create extension citext' -c 'create table inherited ()'
SH
cat >22-program.sh <<'SH'
#!/bin/bash
source docker-entrypoint.sh
docker_process_sql -c "insert into steps (what) values ('$REGION')"
SH
chmod +x 22-program.sh
cat >30-restart.sh <<'SH'
mkdir -p "$PGDATA/conf.d" /var/lib/postgresql/space
touch /var/lib/postgresql/space/other-file
echo "include_dir = '$PGDATA/conf.d'" >>/var/lib/postgresql/data/postgresql.conf
echo 'max_prepared_transactions = 7' >"$PGDATA/conf.d/own.conf"
pg_ctl -D "$PGDATA" -m fast -w restart
docker_process_sql -c "begin; prepare transaction 'x'" -c "commit prepared 'x'"
exit 0
SH
cat >40.sql <<'SQL'
create user web password 'its';
create user postgres password 'plain';
create database testing owner web;
alter database shop owner to web;
alter database shop set search_path = public, "My Schema";
revoke connect on database shop from public;
create tablespace space location '/var/lib/postgresql/space';
create table far tablespace space as select 5 n;
create unlogged table unlogged as select 6 n;
SQL
cd / || exit
up || bail 'no start'
steps="select string_agg(what, ' ' order by n) from steps"
all='gz xz zst shared /tmp postgres mine secret /var/lib/postgresql/data north'
database="from pg_database where datname = 'shop'"
table app:secret shop <<END
scripts run in order, in one shell | $steps | $all
POSTGRES_USER is the first superuser | select rolname from pg_roles where oid = 10 | app
its password has no expiry | select rolvaliduntil is null from pg_roles where oid = 10 | t
there is no other | select count(*) from pg_roles where rolsuper | 1
a script may restart the server | show max_prepared_transactions | 7
... give the database away | select datdba::regrole $database | web
... create a tablespace | table far | 5
... or an unlogged table | table unlogged | 6
initdb sees TZ | show timezone | Asia/Tokyo
the locale is en_US | $order | Bob carl Zoe
END
ask app:secret postgres 'create database later'
table app:secret later <<END
a later database has that locale | $order | Bob carl Zoe
... and what scripts have put in template1 | select 'a'::citext = 'A' | t
END
outputs "a script's role logs in" web ask web:its testing 'select user'
fails 2 'password authentication' '... but not with a wrong password' ask web:wrong testing ''
ask app:secret shop 'create user new'
outputs 'by the socket, no role needs a password' new inside psql -XAtU new later -c 'select user'
outputs '... nor a known one by TCP' web inside psql -XAtwU web -h localhost later -c 'select user'
git switch -qc feature && ask app:secret shop 'update far set n = 0' && git switch -q main
ok "other files stay in a tablespace's directory" \
    test -e "$root/var/lib/postgresql/space/other-file"
outputs 'each branch has its own tablespace' 5 ask app:secret shop 'table far'
says 'CREATE DATABASE later' "pagefs' commands work with that superuser" \
    inside pagefs dev log --since -1h
ok '... also dev diff' inside pagefs dev diff
ok '... and rehearse' inside pagefs rehearse -- psql -Xc 'create table rehearsed ()'

ask app:secret shop "create extension postgres_fdw; create server self foreign data wrapper
    postgres_fdw options (host 'localhost', port '5432', dbname 'later');
    create user mapping for app server self options (user 'app', password 'secret');
    create foreign table remote () server self options (table_name 'inherited')"
rows='select count(*) from remote'
insert='insert into remote default values'
outputs "a copy's foreign table leads to the copy" 1 \
    inside pagefs dev run -- psql -XAtq -c "$insert" -c "$rows"
fails 1 'foreign-servers' '... nowhere in the past' inside pagefs dev psql @-0s -Xc "$rows"
outputs '... and never to the original' 0 ask app:secret shop "$rows"
fails 1 'run this as the user who' 'another user is told so' \
    inside setpriv --reuid postgres --regid postgres --init-groups pagefs dev list
says PostgreSQL 'postgres --version' inside docker-entrypoint.sh postgres --version
fails 1 'put its SQL in' 'an entry point that takes the steps itself is refused' \
    inside bash -c '. docker-entrypoint.sh; docker_setup_env; docker_create_db_directories'

# ---- old data ------------------------------------------------------------------------------------

ask app:secret shop "drop table template; insert into steps (what) values ('old')"
ask web:its testing 'create table newer ()'
ask app:secret postgres 'create view only_a_view as select'
inside pg_dump -U app shop >"$T/shop.sql" && inside pg_dump -U app -Fc shop >"$T/shop.dump" &&
    inside pg_dumpall -U app >"$T/all.sql" || bail 'no dumps'
may_connect="has_database_privilege('postgres', oid, 'connect')"
import() { inside pagefs dev init - <"$1" && inside pagefs dev reset; }
for dump in shop.sql shop.dump all.sql; do
    ok "$dump is imported" import "$T/$dump"
    table app:secret shop <<END
... in place of the scripts' tables | select ($steps), to_regclass('template') is null | $all old|t
... with the database's settings | show search_path | public, "My Schema"
... and privileges | select datdba::regrole, $may_connect $database | web|f
END
    outputs "... and the scripts' other database" web ask web:its testing 'select user'
done
ok 'a dump of all databases replaces that one, too' ask web:its testing 'table newer'
ok '... and postgres' ask app:secret postgres 'table only_a_view'
outputs '... and leaves no others' 0 \
    ask app:secret shop "select count(*) from pg_database where datname like 'pagefs%'"

step again >"$scripts/50.sql"
ok 'dev init runs the scripts again' inside sh -c 'pagefs dev init && pagefs dev reset'
outputs '... from the beginning' "$all again" ask app:secret shop "$steps"
ask app:secret postgres 'drop database shop' && down
ok 'the container starts after dropdb' up
outputs '... without running them' '' ask app:secret shop "select to_regclass('steps')"

new_service POSTGRES_PASSWORD=secret
up && ask postgres:secret postgres 'create database own' &&
    ask postgres:secret own 'create table kept as select 1' &&
    inside pg_dumpall -U postgres >"$T/all.sql" && quietly import "$T/all.sql"
outputs "a database that the application has made keeps its name" 1 \
    ask postgres:secret own 'table kept'

# ---- other lines of compose files ----------------------------------------------------------------

new_service POSTGRES_HOST_AUTH_METHOD=trust PGDATA=/data/pg PGPORT=5433 \
    POSTGRES_INITDB_WALDIR=/wal \
    "POSTGRES_INITDB_ARGS=-E LATIN1 --lc-collate='C' --lc-ctype C --data-checksums"
echo "create table kept as select current_setting('work_mem')" >"$scripts/1.sql"
printf '%s\n' "listen_addresses = '*' # all" 'work_mem 1MB' "include 'more.conf'" \
    "application_name = 'it''s # here'" >"$root/var/lib/postgresql/own.conf"
echo 'max_connections = 33' >"$root/var/lib/postgresql/more.conf"
ok 'it starts with trust, PGDATA, PGPORT and a config_file' \
    up -c work_mem=2MB -c config_file=/var/lib/postgresql/own.conf -B 100 --lock-timeout=3s
port=5433 table postgres postgres <<END
trust needs no password | select user | postgres
initdb's arguments apply | select getdatabaseencoding(), ($order) | LATIN1|Bob Zoe carl
... to all of the cluster | show data_checksums | on
an argument overrides the file, also for scripts | table kept | 2MB
... and afterwards | select current_setting('work_mem'), current_setting('lock_timeout') | 2MB|3s
short options work | show shared_buffers | 800kB
the file's includes count | show max_connections | 33
it replaces the file of initdb | show default_text_search_config | pg_catalog.simple
END
ok "the file's quotes are understood" \
    grep -q "^application_name = 'it''s # here'" "$root/run/postgresql/pagefs-dev/environment.conf"

new_service POSTGRES_PASSWORD=secret POSTGRES_HOST_AUTH_METHOD=md5 \
    POSTGRES_INITDB_ARGS=--auth-host=md5
echo 'create table listed ()' >"$scripts/1.sql" && chmod 750 "$scripts"
fails 1 "can't list /docker-entrypoint-initdb.d" "a folder that can't be listed ends it" up
chmod 755 "$scripts"
up
ok '... and the next start runs its scripts' ask postgres:secret postgres 'table listed'
# The type of the server's first message: 5 is AuthenticationMD5Password.
first_request() {
    python3 -c 'import socket
link = socket.create_connection(("127.0.0.1", 5432))
link.sendall(b"\0\0\0\x17\0\3\0\0user\0postgres\0\0")
print(link.makefile("rb").read(9)[8])'
}
outputs 'with md5, a client is asked for that' 5 first_request
kill -HUP "$container"
ok "SIGHUP doesn't end it" grep -Eq '^SigIgn:.*[13579bdf]$' "/proc/$container/status"

new_service POSTGRES_PASSWORD=secret POSTGRES_INITDB_ARGS=--auth=scram-sha-256
as_user=(-S "$(id -u nobody)" -G "$(id -g nobody)")
cat >"$scripts/1.sh" <<'SH'
psql -U postgres -c "create table t as select $EUID"
echo 'local all all reject' >"$PGDATA/pg_hba.conf"
SH
rm -rf "$repo/.git"
ok 'it starts as another user, without a repository' up
ok '... and says that there are no branches' grep -q 'share one database' "$T/log"
outputs '... and scripts run as that user' "$(id -u nobody)" ask postgres:secret postgres 'table t'
down && as_user=()
fails 1 'set "user: ' "root can't take over that volume" up

# ---- with a pagefs.conf --------------------------------------------------------------------------

new_service POSTGRES_USER=app POSTGRES_PASSWORD=secret POSTGRES_DB=shop
echo 'create table steps (n serial, what text); create database billing' >"$scripts/1.sql"
step file >"$repo/seed.sql" && echo 'CREATE TABLE public.invoices ();' >"$repo/billing.sql"
printf '%s\n' '[database shop]' 'locale = C' 'init = seed.sql' '[database billing]' \
    'dump = billing.sql' >"$repo/pagefs.conf"
ok 'it starts with scripts and a pagefs.conf' up
table app:secret shop <<END
the file's scripts run once, after the image's | $steps | file
its locale applies, with UTF8 | select getdatabaseencoding(), ($order) | UTF8|Bob Zoe carl
END
ok "its dump replaces a script's database" ask app:secret billing 'table invoices'

new_service
printf '%s\n' '[role app]' 'password = secret' '[database shop]' 'init = seed.sql' \
    >"$repo/pagefs.conf"
echo 'create table seeded ()' >"$repo/seed.sql"
ok 'a pagefs.conf alone is enough' up
outputs '... and has the locale that it has outside a container' 'Bob Zoe carl' \
    ask app:secret shop "table seeded; $order"

new_service POSTGRES_PASSWORD=secret
printf '%s\n' '[rehearse]' 'lock_timeout = 1s' >"$repo/pagefs.conf"
ok 'a policy for rehearsals alone keeps the defaults of the postgres image' up
outputs '... such as its locale' 'Bob carl Zoe' ask postgres:secret postgres "$order"

# ---- a volume from 0.7 ---------------------------------------------------------------------------

# That version's entry point wrote these lines, and its imports ran initdb themselves.
new_service POSTGRES_USER=app POSTGRES_PASSWORD=secret POSTGRES_DB=shop
echo "create table old as select 1 n; create user web password 'its'" >"$scripts/1.sql"
printf '%s\n' '[role app]' 'superuser = yes' 'password = secret' '[database shop]' 'owner = app' \
    'locale = en_US.utf8' 'init = /docker-entrypoint-initdb.d/1.sql' >"$root/tmp/old.conf"
quietly inside env -uPAGEFS_DEV_{INITDB,SOCKET_DIR,PASSFILE} PAGEFS_DEV_CONF=/tmp/old.conf \
    sh -c 'pagefs dev up --listen 5432 && pagefs dev stop'
ok "it starts on an earlier version's volume" up
outputs '... which has its data' 1 ask app:secret shop 'table old'
outputs '... and passwords' web ask web:its shop 'select user'
outputs '... and the socket' web inside psql -XAtU web shop -c 'select user'

# ---- failures ------------------------------------------------------------------------------------

new_service
fails 1 'set POSTGRES_PASSWORD' 'a password is needed' up
new_service POSTGRES_PASSWORD=secret
echo 'create table first ()' >"$scripts/1.sql"
# shellcheck disable=SC2016 # the script's variable
printf '%s\n' 'sleep 1000 & echo $! >/tmp/sleeper' 'false | true' 'echo too far' >"$scripts/2.sh"
sleeper_has_ended() { ended "$(<"$root/tmp/sleeper")"; }
fails 1 '2.sh has failed' 'a script that fails ends the container' up
ok '... with all that it has started' wait_for 30 sleeper_has_ended
rm "$scripts/2.sh"
ok '... and the next start begins again' up
ok '... with the other scripts' ask postgres:secret postgres 'table first'
done_testing
