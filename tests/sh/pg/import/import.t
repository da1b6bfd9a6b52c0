#!/bin/bash
# tier: full
# postgres: each version
# pagefs import and export, of a cluster with a tablespace and its WAL apart: stopped, running and
# "elsewhere"; interrupted; and switching over under load. Debian's clusters are in guides.t.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../bank.sh"
need_postgres
need rsync setpriv

port=$(free_port) old="$T/old cluster"
scripts+=(--rate 200)
mkdir "$T/wal" "$T/a=space" && chown postgres "$T/wal" "$T/a=space"
pg_init "$old" --waldir="$T/wal" --no-sync || bail 'no cluster'
printf '%s\n' "port = $port" "listen_addresses = '127.0.0.1'" 'work_mem = 7MB' \
    'wal_level = logical' 'full_page_writes = on' \
    "data_directory = '$old'" >>"$old/postgresql.conf"
mkdir "$T/shared.d" && echo 'temp_buffers = 9MB' >"$T/shared.d/a.conf"
echo "include_dir = 'shared.d'" >"$T/shared.conf"
printf '%s\n' "include '../shared.conf'" 'include_if_exists none' >>"$old/postgresql.conf"
sed -i '/^host/s/trust/scram-sha-256/' "$old/pg_hba.conf"
pg_start "$old" "$port" && bank_make || bail 'no server'
sql "$port" "create tablespace far location '$T/a=space'"
sql "$port" "alter table account set tablespace far; create unlogged table scratch as select 1;
    create role copier login replication password 'a:b c'"
facts="select sum(money), current_setting('work_mem'), current_setting('temp_buffers') from account"
copy_has() { pagefs psql -V "$1" main -XAtc "$2"; }
keep() { adopt "$(head -n1 "$1/postmaster.pid")"; }

fails 2 'DATADIR|CONNINFO VOLUME' 'one operand' pagefs import "$old"
fails 1 'not a data directory' 'no cluster' pagefs import "$T/wal" "$T/none"
fails 1 'password authentication failed' 'a wrong password' \
    pagefs import "host=127.0.0.1 port=$port user=copier password=x" "$T/none"
fails 1 'first mount the volume' 'no switch-over without a mount' \
    pagefs import --switch-over "$old" "$T/none"
ok '... nothing was made' test ! -e "$T/none"

# ---- copies --------------------------------------------------------------------------------------

# feature: unlogged tables
fails 1 'unlogged tables in database postgres .*scratch.*--ignore unlogged' \
    "a running cluster can't send unlogged tables" pagefs import "$old" "$T/hot"
unlike "$err" 'base backup' '... which is found before anything is copied'
sql "$port" "select from pg_create_physical_replication_slot('forgotten')"
ok 'a running cluster' pagefs import --ignore unlogged "$old" "$T/hot"
sql "$port" "select from pg_drop_replication_slot('forgotten')"
outputs '... knows which slots it lacks' forgotten \
    copy_has "$T/hot" "select trim(pg_read_file('pagefs.lost-slots'), E'\n')"
outputs '... is there, with its settings' '2000000|7MB|9MB' copy_has "$T/hot" "$facts"
fails 1 'already has a cluster' '... and is not overwritten' pagefs import "$old" "$T/hot"

pg_stop "$old"
mv "$old/base" "$T/base" && ln -s "$T/base" "$old/base"
chmod 0 "$T/a=space"/*
fails 1 'Permission denied' 'a stopped cluster that cannot be read' pagefs import "$old" "$T/cold"
fails 125 'no cluster' '... leaves nothing to be started' copy_has "$T/cold" 'select 1'
chmod 700 "$T/a=space"/*
says 'going on.*100%' '... goes on, with progress' on_terminal pagefs import "$old" "$T/cold"
pg_start "$old" "$port"
fails 1 'base is a link' '... while it runs, a part behind a link is refused' \
    pagefs import "$old" "$T/linked"
pg_stop "$old" && rm "$old/base" && mv "$T/base" "$old/base"
outputs '... the copy of the stopped one has everything' '2000000|7MB|9MB' \
    copy_has "$T/cold" "$facts, scratch"

# ---- switching over ------------------------------------------------------------------------------

mkvol "$T/v1" && mount_vol "$T/v1" "$T/m1" -o branch=main &&
    pg_start "$old" "$port" deadlock_timeout=3s || bail 'no server'
echo "data_directory = '$old'" >"$T/absolute.conf"
echo "include '$T/absolute.conf'" >>"$T/shared.conf"
fails 1 'would lead the copy to' 'a configuration that the copy cannot use' \
    pagefs import --switch-over "$old" "$T/m1"
ok '... is found while the original still runs' sql "$port" "alter system set lock_timeout = '77s'"
: >"$T/absolute.conf"
echo nonsense >>"$old/pg_hba.conf"
fails 1 'original keeps running.*pg_hba.conf' '... so is a mistake in pg_hba.conf' \
    pagefs import --switch-over "$old" "$T/m1"
sed -i '$d' "$old/pg_hba.conf"
# A base backup leaves links out, so only the copy lacks this library.
install -do postgres "$old/own" && ln -s "${PGBIN%/*}/lib/auto_explain.so" "$old/own/a.so"
sql "$port" "alter system set shared_preload_libraries = 'own/a.so'"
fails 1 "doesn't run.*the original runs again" 'a copy that does not start' \
    pagefs import --switch-over "$old" "$T/m1"
keep "$old"
is "$(sql "$port" 'show data_directory; show deadlock_timeout')" "$old"$'\n3s' \
    '... the original is back, as it was'
sql "$port" 'alter system reset shared_preload_libraries' && rm -r "$T/m1"/{data,tablespaces}
bank_open || bail 'no load'
ok 'a switch-over under load' pagefs import --switch-over "$old" "$T/m1" || bail 'nothing runs'
keep "$T/m1/data"
wait "$load"
rm -r "$T/wal" "$T/a=space" "$T/shared.conf" "$T/shared.d"
is "$(sql "$port" 'show deadlock_timeout; show lock_timeout' | xargs)" '3s 77s' \
    '... with settings of its command line, and those changed since the base backup'
is "$(sql "$port" 'show data_directory')" "$T/m1/data" '... the copy has the port'
no_money_lost 'there'
all_moves_there 'there'
ok '... the original cannot be started' test ! -e "$old/global/pg_control"

mkvol "$T/v2" && mount_vol "$T/v2" "$T/m2" -o branch=main || bail 'no mount'
# follow [MOUNT]: by a connection. Without a mount, the original's files can't be seen.
follow() {
    # shellcheck disable=SC2016 # for the inner shell
    local apart=(unshare -m sh -c 'mount -t tmpfs none "$0" && exec "$@"' "$T/m1")
    test $# = 0 || apart=()
    PGPASSWORD='a:b c' spawn "${apart[@]}" \
        pagefs import --switch-over --ignore "$ignored" \
        "postgres://copier@127.0.0.1:$port" "${1-$T/m2}"
    importer=$! said=$T/spawn.$!.log
    wait_for 180 grep -Eq 'now stop the original|^pagefs import:' "$said"
    test "$ignored" = unlogged,slots || return 0
    grep -q 'now stop the original' "$said" || bail "$(<"$said")"
}
sql "$port" "select from pg_create_physical_replication_slot('standby')"
sql "$port" 'create unlogged table brief as select 1'
sql "$port" "select from pg_create_logical_replication_slot('feed', 'pgoutput')"
ignored='' && follow
wait "$importer"
like "$? $(<"$said")" '^1 .*unlogged.*brief.*slots.*feed.*--ignore unlogged,slots' \
    'a switch-over that would lose rows and slots is refused'
sql "$port" 'create database closed' && sql "$port" 'revoke connect on database closed from public'
sql "$port" 'create unlogged table hidden ()' -d closed
sql "$port" 'alter table brief set logged; alter table scratch set logged'
ignored=slots && follow
wait "$importer"
like "$? $(<"$said")" '^1 .*original keeps running.*--ignore unlogged' \
    "... also for a database that the role can't enter"
ignored=unlogged,slots && follow
install -do postgres "$T/late"
sql "$port" "create tablespace late location '$T/late'"
wait "$importer"
like "$? $(<"$said")" '^1 .*a tablespace was made' "the copy doesn't follow into a new tablespace"
outputs "... which is the original's" '' find "$T/m2" -lname "$T/late"
sql "$port" 'drop tablespace late'
follow
not_ok 'by a connection: no command line has the password' pgrep -f 'a:[b] c'
pg_stop "$T/m1/data" immediate
wait "$importer"
like "$? $(<"$said")" '^1 .*may lack its last commits' \
    '... an original that crashes is not replaced'
pg_start "$T/m1/data" "$port" && bank_open
follow
unlike "$(<"$said")" 'base backup' '... the next attempt needs no base backup'
# Make the shutdown cut off one of the command's pings. Until a backend has read its client's first
# message, it has the postmaster's command line.
sql "$port" 'alter system set pre_auth_delay = 2'
sql "$port" 'select pg_reload_conf()' >"$T/.out"
wait_for 60 pgrep -P "$(head -n1 "$T/m1/data/postmaster.pid")" -f ' -D ' || bail 'no ping waits'
pg_stop "$T/m1/data"
wait "$importer"
is $? 0 '... and replaces one that was shut down' || bail "$(<"$said")"
keep "$T/m2/data"
wait "$load"
is "$(sql "$port" 'show data_directory')" "$T/m2/data" '... on its port'
is "$(sql "$port" 'select slot_name from pg_replication_slots')" standby '... with physical slots'
all_moves_there 'there'

# ---- restoring under a server, and exporting -----------------------------------------------------

export PAGEFS_VOLUME=$T/m2
sql "$port" 'alter system set full_page_writes = off'
quietly pagefs pg stop main && quietly pagefs pg start main --set lock_timeout=9s
quietly pagefs snapshot create good
sql "$port" 'drop table account'
server=$(head -n1 "$T/m2/data/postmaster.pid") && adopt "$server"
refused() { fails 1 "$1" "a restore is refused: $2" pagefs branch restore main --restart "${@:3}"; }
refused "no branch or snapshot 'none'" 'no such point' -t none
refused "snapshot 'good' already" 'a name that is taken' -t good --keep-as good
echo 'work_men = 1' >>"$T/m2/data/postgresql.conf" && quietly pagefs snapshot create misspelt
sed -i '$d' "$T/m2/data/postgresql.conf"
refused "couldn't start on that state" 'a state with a wrong setting' -t misspelt
exec {held}<"$T/m2/.pagefs/snapshots/good/data/PG_VERSION"
refused 'has .*/snapshots/.*/PG_VERSION open' 'an open file in its past' -t good
exec {held}<&-
is "$(head -n1 "$T/m2/data/postmaster.pid")" "$server" '... each time before the server is stopped'
checkpointer=$(sql "$port" "select pid from pg_stat_activity where backend_type = 'checkpointer'")
adopt "$checkpointer" && kill -STOP "$checkpointer"
spawn pagefs branch restore main --to good --restart
wait_for 60 grep ^stopping "$T/m2/data/postmaster.pid"
kill -TERM "$!" && kill -CONT "$checkpointer"
ok 'restore --restart, which a signal does not end while no server runs' wait "$!"
keep "$T/m2/data"
no_money_lost 'restored'
is "$(sql "$port" 'show lock_timeout')" 9s '... with the settings of its command line'

install -d -m 700 "$T/roots" "$T/roots/data" && install -d -o postgres "$T/theirs"
cp -a "$T/roots" "$T/theirs/.incomplete"
fails 1 "doesn't belong to the cluster's owner" "export gives away no directory of root's" \
    pagefs export good "$T/theirs"
rmdir "$T/theirs/.incomplete/data" && chown postgres "$T/theirs/.incomplete"
as_postgres ln -s "$T/roots/data" "$T/theirs/.incomplete/data"
fails 1 "data isn't a directory" '... and follows no link in what it has given away' \
    pagefs export good "$T/theirs"

bank_open
ok 'export, under load' pagefs export main "$T/out"
bank_close
fails 1 'already has a cluster' '... overwrites nothing' pagefs export good "$T/out"
unlike "$(pagefs branch list)" psql- '... and leaves no branch'
pg_stop "$T/m2/data" && umount_vol "$T/m2" && umount_vol "$T/m1"
ok '... starts without pagefs' pg_start "$T/out/data" "$port"
no_money_lost 'exported'
is "$(sql "$port" 'show full_page_writes')" on '... safe from torn pages'
ok '... pg_amcheck' amcheck

sql "$port" 'create unlogged table last as select 1'
mkvol "$T/v3" && mount_vol "$T/v3" "$T/m3" -o branch=main || bail 'no mount'
fails 1 'is relative' 'a link that a base backup cannot take' pagefs import "$T/out/data" "$T/m3"
for link in "$T"/out/data/pg_tblspc/*; do ln -sfn "$(realpath "$link")" "$link"; done
follow "$T/m3"
pg_stop "$T/out/data"
wait "$importer"
is $? 0 'a connection that leads to this machine' || bail "$(<"$said")"
keep "$T/m3/data"
is "$(sql "$port" 'table last')" 1 '... takes the rest from its files'
pg_stop "$T/m3/data" immediate
done_testing
