#!/bin/bash
# tier: integration
# Following a WAL archive: what happened before the volume existed becomes its history.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
need pgbackrest

catches_up() {
    local time
    time=$(now)
    archive_all && wait_for 120 has_arrived "$time"
}
# The accident, before there is a follower.
accident() {
    sql "$port" 'insert into orders select generate_series(1, 100)'
    transfer
    xid=$(sql "$port" 'delete from orders; select txid_current()')
}
finds_accident() {
    ok '... and replays the archive' catches_up
    is "$(at "main@${moments[-1]}" 'select count(*) from orders')" 100 'a time before the volume'
    says "before-xid:$xid" '... pg log finds the DELETE' \
        pagefs pg log -k delete --since "${moments[-1]}"
}

early=$(now)
production 'wal_level = replica'
sql "$port" 'create table orders (id int primary key)' && accident
fails 1 'needs its WAL archive' 'a base backup alone is refused' follow "$T/plain/base"
ok 'it follows a restore_command' \
    follow "$T/plain/base" --restore-command "cp '$T/archive/%f' %p # $secret"
finds_accident
says "transaction $xid" '... and so does bisect' \
    pagefs bisect --since "${moments[-1]}" 'select count(*) from orders'
fails 1 'history of the source begins' 'a time before the backup is refused' has_arrived "$early"
not_ok 'the command is in no copy' grep -rqF "$secret" "$m/data"
survives_kills
moments_are_exact
undoes_on_source

quietly pagefs follow --pause "$m" && chmod 0 "$T"/archive/* && quietly follow
ok "an archive that can't be read is a problem" wait_for 120 has_problem "can't be read.*denied"
chmod -R u+rw "$T/archive"

# A restore drill that archives its own timeline.
drill=$(free_port)
cp -a "$T/plain/base" "$T/plain/drill" && as_postgres touch "$T/plain/drill/recovery.signal"
echo "restore_command = 'cp $T/archive/%f %p'" >>"$T/plain/drill/postgresql.conf"
pg_start "$T/plain/drill" "$drill" && wait_for 120 answers "$drill" 'select pg_is_in_recovery()' f
sql "$drill" 'delete from item' && pg_stop "$T/plain/drill"
ok 'another timeline is a problem' wait_for 120 has_problem 'also has timeline 2.*--timeline 2'
ok '... until production goes on' equals_source
json '.problems' '[]' '... and then it is ignored' pagefs status --json
ok '... unless the user chooses it' follow --timeline 2 --resync
has_no_items() { test "$(in_follower 'select count(*) from item')" = 0; }
ok '... and gets its rows' wait_for 120 has_no_items
quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
rm "$T"/archive/00000002*

# ---- a standby that was set up by hand -----------------------------------------------------------

m=$T/manual
export PAGEFS_VOLUME=$m
mkvol "$m.v" && mount_vol "$m.v" "$m" -o branch=main && quietly pagefs import "$prod" "$m" &&
    as_postgres touch "$m/data/standby.signal" || bail 'no import'
accident && archive_all
standby=$(free_port)
quietly pagefs pg start main -p "$standby" --set "restore_command=cp $T/archive/%f %p"
adopt "$(head -n1 "$m/data/postmaster.pid")"
ok 'an import that was made a standby starts as one' \
    wait_for 60 answers "$standby" "select txid_status($xid)" committed
is "$(at "main@${moments[-1]}" 'select count(*) from orders')" 100 "... and has its source's times"
says 'not streaming' "... and pg list says that it doesn't stream" pagefs pg list
says $'\tnot streaming\t[a-z]+\t[^\t]+\t' '... also to scripts' pagefs pg list -H
quietly pagefs pg stop main && umount_vol "$m"

# ---- pgBackRest ----------------------------------------------------------------------------------

m=$T/rest
export PAGEFS_VOLUME=$m PGBACKREST_CONFIG=$T/pgbackrest.conf
printf '%s\n' >"$PGBACKREST_CONFIG" '[global]' "repo1-path=$T/plain/repo" 'log-level-file=off' \
    "lock-path=$T/plain/lock" 'start-fast=y' 'compress-type=none' 'repo1-bundle=y' '[shop]' \
    "pg1-path=$prod" "pg1-port=$port" "pg1-socket-path=$PGSOCKETS"
rest=(pgbackrest "--config=$PGBACKREST_CONFIG" --stanza=shop)
run as_postgres "${rest[@]}" stanza-create
if [[ $out$err == *'unexpected control version'* ]]; then
    skip 'pgBackRest' 'it is older than this Postgres'
else
    install -d -o postgres "$T/space"
    for statement in "create tablespace s location '$T/space'" \
        'alter table orders set tablespace s' \
        "alter system set archive_command = '${rest[*]} archive-push %p && cp %p $T/archive/%f'" \
        'select pg_reload_conf()'; do
        quietly sql "$port" "$statement"
    done
    fails 1 'has no backup' 'a stanza without a backup' follow pgbackrest:shop
    quietly as_postgres "${rest[@]}" backup && accident
    ok 'it follows a repository of pgBackRest' follow pgbackrest:shop
    finds_accident
    quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
fi
pg_stop "$prod"
done_testing
