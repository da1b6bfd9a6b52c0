#!/bin/bash
# tier: full
# pagefs import of a cluster that is as unlike a default installation as it can be, with a
# synchronous standby, slots, subscriptions and an archive.
# shellcheck disable=SC2317 # functions are called by the checks
. "$(dirname "$0")/../../lib.sh"
need_postgres
need rsync openssl

port=$(free_port) second=$(free_port) old=$T/old etc=$T/etc
export PGUSER=app PGDATABASE=shop
gives() { test "$(sql "$1" "$2" 2>&1)" = "$3"; }
keep() { adopt "$(head -n1 "$1/postmaster.pid")"; }

# ---- the original --------------------------------------------------------------------------------

pg_init "$old" -U shop --wal-segsize=64 --no-sync || bail 'no cluster'
install -do postgres "$etc" "$etc/conf.d" "$T/archive" "$T/far" "$T/home" "$T/standby" "$T/far2"
mv "$old"/{postgresql,pg_hba,pg_ident}.conf "$etc"
as_postgres openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=x \
    -keyout "$etc/key" -out "$old/certificate" 2>"$T/.out" && chmod 600 "$etc/key"
ln -s "$etc/key" "$old/server.key"
printf '%s\n' >>"$etc/postgresql.conf" "listen_addresses = '127.0.0.1'" 'shared_buffers = 8MB' \
    'wal_level = logical' 'max_prepared_transactions = 2' 'wal_retrieve_retry_interval = 100ms' \
    'archive_mode = on' "archive_command = 'test -e $T/open && touch $T/archive/%f'" 'ssl = on' \
    "ssl_cert_file = '$old/certificate'" "ident_file = '$etc/pg_ident.conf'" "include_dir 'conf.d'"
printf "# caf\xe9\r\ninclude_if_exists '../site.conf'" >"$etc/conf.d/local.conf"
printf "include '%s'\r\n" "$old/inside.conf" >"$etc/site.conf"
printf 'work_mem = 7MB' >"$old/inside.conf"
printf 'shop\r\napp' >"$etc/admins"
printf '%s\n' 'local all,replication @admins trust' >"$etc/local.rules"
if pg_since 16; then echo 'include local.rules'; else cat "$etc/local.rules"; fi >"$etc/pg_hba.conf"
echo 'host all,replication all 127.0.0.1/32 md5' >>"$etc/pg_hba.conf"
pg_start "$old" "$port" "config_file=$etc/postgresql.conf" "hba_file=$etc/pg_hba.conf" \
    temp_buffers=9MB || bail 'no server'
PGUSER=shop sql "$port" 'create database shop' -d template1 -c 'drop database postgres' \
    -c "create role app superuser login; alter role shop password 'secret'"
sql "$port" "create tablespace far location '$T/far'"
sql "$port" 'create table t (n int); create publication p for table t;
    create unlogged table near as select 1 n; create index on near (n);
    create unlogged table far tablespace far as select 2 n'
sql "$port" 'create database sink'
sql "$port" "select from pg_create_logical_replication_slot('late', 'pgoutput');
    select from pg_create_logical_replication_slot('sink', 'pgoutput')"
sql "$port" "create subscription sink connection 'host=$PGHOST port=$port dbname=shop user=app'
    publication p with (create_slot = off, copy_data = off)" -d sink -c 'create table t (n int)'
sql "$port" 'insert into t values (1)'
sql "$port" "begin; insert into t values (2); prepare transaction 'open'"
chmod 700 "$T/standby"
as_postgres "$PGBIN/pg_basebackup" -d "port=$port application_name=second" -D "$T/standby" \
    -T "$T/far=$T/far2" -NRCS second -c fast 2>"$T/.out" || bail 'no base backup'
grep -Ev '^(ssl|archive|include_dir)' "$etc/postgresql.conf" >"$T/standby/postgresql.conf"
echo 'local all all trust' >"$T/standby/pg_hba.conf"
limits=(statement_timeout=1 lock_timeout=1 idle_in_transaction_session_timeout=1
    wal_sender_timeout=1 default_transaction_read_only=on "DateStyle='German'"
    client_encoding=LATIN1 role=pg_monitor default_transaction_isolation=serializable)
pg_since 14 && limits+=(idle_session_timeout=1)
pg_since 17 && limits+=(transaction_timeout=1)
sql "$port" "$(printf 'alter role shop set %s; ' "${limits[@]}")"

# ---- by a connection, with the files in the owner's home -----------------------------------------

facts="select current_setting('work_mem'), current_setting('temp_buffers'), sum(n) from t"
printf '%s\n' '[it]' host=127.0.0.1 "port=$port" user=shop >"$T/home/.pg_service.conf"
as_postgres sh -c "umask 077; echo '*:*:*:shop:secret' >'$T/home/.pgpass'"
# feature: timeouts and defaults of roles
# shellcheck disable=SC2016 # for the inner shell
tells 0 'ignored .unlogged.: .*far, .*near' \
    "the owner's service, with timeouts and no database postgres" \
    env -u PGUSER -u PGDATABASE HOME=/root unshare -m sh -c \
    'mount --bind "$1/home" ~postgres &&
        exec pagefs import --ignore unlogged service=it "$1/trial"' - "$T"
outputs '... the copy has its settings, and psql finds a database' '7MB|9MB|1' \
    env -u PGDATABASE pagefs psql -V "$T/trial" main -XAtc "$facts"

# ---- switching over ------------------------------------------------------------------------------

switch() { env -u PGUSER -u PGDATABASE pagefs import --switch-over "$old" "$T/new-db"; }
mkvol "$T/v" && mount_vol "$T/v" "$T/new-db" -o branch=main,idle=77 || bail 'no mount'
mv "$etc/admins" "$etc/away"
fails 1 'admins: No such file' 'a file that is missing is named' switch
mv "$etc/away" "$etc/admins"
sql "$port" 'select pg_reload_conf()' -c "alter system set synchronous_standby_names = second" \
    >"$T/.out"
wait_for 60 gives "$port" 'show synchronous_standby_names' second
fails 1 '0 of 1 are there' '... and so is a synchronous standby' switch
ok '... both before anything is copied' test ! -e "$T/new-db/.incomplete/data"
pg_start "$T/standby" "$second"
wait_for 120 gives "$port" "select count(*) from pg_stat_replication where sync_state = 'sync'" 1
unsent=$(cd "$old/pg_wal/archive_status" && printf '%s\n' *.ready | head -n1)

echo nonsense >>"$etc/pg_hba.conf"
fails 1 'original keeps running' 'an attempt that ends after the base backup' switch
sed -i '$d' "$etc/pg_hba.conf"

# While the next one waits for a checkpoint, make its standby fall behind until it is stopped.
checkpointer=$(sql "$port" "select pid from pg_stat_activity where backend_type = 'checkpointer'")
adopt "$checkpointer" && kill -STOP "$checkpointer"
spawn env -u PGUSER -u PGDATABASE pagefs import --switch-over "$old" "$T/new-db"
importer=$! copy=$T/new-db/.incomplete/data
wait_for 180 gives "$port" "select count(*) from pg_stat_activity where query = 'checkpoint'" 1
startup=$(pgrep -P "$(head -n1 "$copy/postmaster.pid")" -f startup) || bail 'no standby'
adopt "$startup" && kill -STOP "$startup"
sql "$port" 'create table last as select 3 n' && kill -CONT "$checkpointer"
wait_for 180 grep -q ^stopping "$copy/postmaster.pid"
kill -CONT "$startup"
wait "$importer"
is $? 0 'a switch-over' || bail "$(<"$T/spawn.$importer.log")"
said=$(<"$T/spawn.$importer.log")
keep "$T/new-db/data"
rm -r "$old" "$etc" "$T/far"
is "$(sql "$port" "select count(*) from pg_stat_replication where sync_state = 'sync'")" 1 \
    '... ends when the synchronous standby is back'
# feature: configuration files
is "$(sql "$port" "$facts")" '7MB|9MB|1' "... needs none of the original's files"
# feature: unlogged tables
is "$(sql "$port" 'select * from near, far, last')" '1|2|3' '... keeps unlogged tables'
is "$(sql "$port" "select string_agg(slot_name, ' ' order by slot_name) from pg_replication_slots
    where restart_lsn is not null")" 'late second sink' '... and slots'
sql "$port" "commit prepared 'open'" && sql "$port" 'insert into t values (4)'
is "$(sql "$port" "select count(*) from pg_logical_slot_get_binary_changes('late', null, null,
    'proto_version', '1', 'publication_names', 'p') where get_byte(data, 0) = ascii('I')")" 3 \
    '... a slot that is behind has every change'
ok '... the standby follows' wait_for 120 gives "$second" 'select sum(n) from t' 7
PGDATABASE=sink ok '... a subscription gets each row once' \
    wait_for 120 gives "$port" 'select sum(n) from t' 7
touch "$T/open" && sql "$port" 'select from pg_switch_wal()'
ok '... WAL that waited is archived' wait_for 180 test -e "$T/archive/${unsent%.ready}"
like "$said" \
    "$T/v $T/new-db pagefs [^ ]*idle=77,branch=main,[^ ]*supervise.*/etc/fstab.*systemctl enable" \
    '... and tells what the next boot needs'
like "$said" 'pagefs-postgres@[^ ]*-new\\x2ddb' '... with the names that systemd expects'
pg_stop "$T/standby" immediate
pg_stop "$T/new-db/data" immediate
umount_vol "$T/new-db"
done_testing
