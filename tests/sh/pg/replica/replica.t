#!/bin/bash
# tier: full
# postgres: each version
# pagefs pg replica and pg promote, beside the primary and on another machine.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver jq getfattr

first=$(free_port) second=$(free_port) third=$(free_port)
# pg COMMAND…: on the mount $m; a server that it starts ends with the test.
pg() {
    local said
    said=$(env -u PGUSER pagefs pg "$@" -V "$m") || return
    [[ ! $said =~ process\ ([0-9]+), ]] || adopt "${BASH_REMATCH[1]}"
    echo "$said"
}
rows() { test "$(sql "$1" 'select count(*) from t')" = "$2"; }
names() { json_of '[.branches[].name] | join(" ")' pagefs branch list -V "$m"; }

# ---- on one machine, with WAL and a tablespace beside the data directory -------------------------

m=$T/m
mkvol "$T/local" && mount_vol "$T/local" "$m" -o branch=main &&
    install -do postgres "$m/wal" "$m/space" && pg_init "$m/data" -N -X "$m/wal" --wal-segsize=1 ||
    bail 'no cluster'
fails 1 'no server runs on branch main' 'without a primary' pg replica main
quietly pg start main -p "$first" --set max_wal_senders=12 || bail 'no server'
fails 1 'replication connection.*"nobody" does not exist' 'a wrong user' \
    pg replica main --primary user=nobody
is "$(names)" '"main"' '... leaves no branch'
quietly pagefs branch create -V "$m" fresh
fails 1 'no server runs on branch fresh' "a parent's server isn't a new branch's primary" \
    pg replica fresh
quietly pagefs branch delete -V "$m" fresh
sql "$first" "create tablespace space location '$m/space'"
install -do postgres "$m/brief" && sql "$first" "create tablespace brief location '$m/brief'"
sql "$first" 'create table t tablespace space as select 1 as n; checkpoint'
says 'main-replica: .* as a replica' 'pg replica' pg replica main -p "$second"
sql "$first" 'insert into t values (2)'
ok '... streams' wait_for 60 rows "$second" 2
one_slot() { # the command had another, while the server started
    test "$(sql "$first" 'select application_name from pg_stat_replication
        join pg_replication_slots on pid = active_pid')" = main-replica
}
ok '... by a slot' wait_for 60 one_slot
quietly pg stop main-replica && sql "$first" 'insert into t values (3)'
says 'as a replica' '... also after pg start' pg start main-replica -p "$second"
ok '... from where it was' wait_for 60 rows "$second" 3
outputs '... and a copy of it is no replica' f \
    pagefs psql -V "$m" main-replica -Atc 'select pg_is_in_recovery()'

says 'as a replica' 'pg renew' pg renew main-replica --end-idle-sessions
like "$(realpath "$m"/.pagefs/branches/main-replica/data/{pg_wal,pg_tblspc/*} | xargs)" \
    '^([^ ]*/main-replica/[a-z]* ?){3}$' '... gives it its own WAL and tablespaces'

quietly pg replica main -p "$third"
sql "$third" 'alter system reset all' && sql "$third" 'select pg_reload_conf()' >"$T/.out"
fails 2 'connection to server' 'a promotion by hand fails' sql "$third" 'select pg_promote()'
ok '... and says why' grep 'only be promoted by pagefs' \
    "$m/.pagefs/branches/main-replica-2/data/pagefs-postgres.log"
wait_for 60 ended "${started[-1]}"
fails 1 'promoted by hand' '... it is not started again' pg start main-replica-2
fails 1 "wasn't made by" 'only a replica can be promoted' pg promote main

install -do postgres "$m/data/conf.d"
echo 'work_mem = 6MB' >"$m/data/conf.d/a.conf" && echo "include_dir 'conf.d'" >"$m/data/more.conf"
chgrp postgres "$m/data/more.conf" && chmod 640 "$m/data/more.conf"
echo "include 'more.conf'" >>"$m/data/postgresql.conf"
sql "$first" 'drop tablespace brief'

# ---- what is in the way is found while the primary runs ------------------------------------------

primary() { head -n1 "$m/data/postmaster.pid"; }
before=$(primary)
refused() { fails 1 "primary keeps running.*$1" "refused: $2" pg promote main-replica "${@:3}"; }
spawn tail -f "$m/data/PG_VERSION"
wait_for 60 test -s "$T/spawn.$!.log"
refused 'process [0-9]+ .tail. has .*PG_VERSION open' 'an open file'
end_process KILL "$!"
refused 'would not start' 'a wrong setting' --set work_men=1MB
install -m 600 /dev/null "$m/data/closed.conf"
refused 'closed.conf: Permission denied' 'a file that cannot be handed down'
rm "$m/data/closed.conf"
echo nonsense >>"$m/data/pg_hba.conf"
refused 'pg_hba.conf: line' 'a mistake in pg_hba.conf'
sed -i '$d' "$m/data/pg_hba.conf"
set_second() {
    sql "$second" "alter system set $1 = '$2'" && sql "$second" 'select pg_reload_conf()' >"$T/.out"
}
waits_for() {
    test "$(sql "$1" "select count(*) from pg_stat_activity where wait_event = '$2'")" = 1
}
commit_waits() { sql "$first" 'update t set n = n' && waits_for "$second" RecoveryApplyDelay; }
set_second recovery_min_apply_delay 1h && wait_for 60 commit_waits
refused recovery_min_apply_delay 'a delayed replica'
set_second recovery_min_apply_delay 0
is "$(primary)" "$before" '... none of which has stopped it'

# A child of the server has a file open, and outlives it.
spawn sql "$first" "copy (select) to program
    'setsid sh -c ''echo \$\$ >child; exec sleep 600'' 3<PG_VERSION & wait'"
wait_for 60 test -s "$m/data/child" && adopt "$(<"$m/data/child")"
fails 1 'runs here again.*in use' 'a failure after the primary has stopped' pg promote main-replica
end_process KILL "${started[-1]}"
adopt "$(primary)"
is "$(sql "$first" 'update t set n = n; show max_wal_senders')" 12 '... it is back, as it was'

PAGEFS_FAILPOINT=ha-sealed run pg promote main-replica
fails 1 'has taken over' 'pg promote is killed: the old primary stays down' pg start main
says 'main: .* as the primary' '... again' pg promote main-replica
is "$(sql "$second" 'insert into t values (4); select sum(n) from t; show data_directory')" \
    "10"$'\n'"$m/data" '... it has the data, and the mount'
is "$(sql "$second" 'show work_mem')" 6MB '... included files'
is "$(find "$m/data/pg_tblspc" -type l | wc -l)" 1 '... and no link to a dropped tablespace'

# feature: recovery targets
printf '%s\n' "recovery_target_time = '2020-01-01'" 'recovery_target_action = promote' \
    >>"$m/data/conf.d/a.conf"
quietly pg replica main -n brief -p "$third"
rm "$m/data/conf.d/a.conf"
sql "$second" 'insert into t values (0)'
ok "a replica doesn't stop at its primary's old recovery target" wait_for 60 rows "$third" 5
install -do postgres "$m/late" && sql "$second" "create tablespace late location '$m/late'"
ok '... but at a new tablespace' wait_for 60 ended "${started[-1]}"
outputs "... which is the primary's" '' find "$m/.pagefs/branches/brief/data" -lname "$m/late"
quietly pagefs branch delete -V "$m" brief

sql "$second" 'checkpoint; select pg_switch_wal()' >"$T/.out"
quietly pg replica main -p "$third"
PAGEFS_FAILPOINT=ha-sealed run pg promote main-replica
quietly pg stop main-replica && quietly pagefs branch delete -V "$m" main-replica
says 'as the primary' 'if the replica is deleted instead, the old one goes on' \
    pg start main -p "$first"
quietly pg stop main

printf '%s\n' 'archive_mode = on' "archive_command = 'true'" >>"$m/data/postgresql.conf"
mkdir "$m/.pagefs/branches/dev" && quietly pg start dev -p "$first"
quietly pg replica dev -p "$second"
has_received() { test "$(sql "$1" "select pg_last_wal_receive_lsn() >= '$2'")" = t; }
# lags PRIMARY REPLICA TABLE: it has received the table, but its replay is paused a segment before.
lags() {
    quietly sql "$2" 'select pg_wal_replay_pause()'
    quietly sql "$1" "create table before_$3 (); select pg_switch_wal(); create table $3 ()"
    wait_for 60 has_received "$2" "$(sql "$1" 'select pg_current_wal_flush_lsn()')"
}
lags "$first" "$second" late
is "$(sql "$second" 'show archive_mode')" off "the replica of a copy leaves the archive alone"
says 'dev: .* as a copy' '... also when it is promoted' pg promote dev-replica
ok '... for which one catches up that is paused a segment behind' sql "$second" 'table late'
quietly pg replica dev -p "$first" && lags "$second" "$first" later && quietly pg stop dev
quietly pg promote dev-replica
ok "... also if the primary's shutdown has removed that segment" sql "$first" 'table later'
quietly pg stop dev

V=$T/local
succeed() { control "{\"op\": \"branch.succeed\", \"id\": $1, \"heir\": $2}"; }
id_of() { json_of ".branches[] | select(.name == \"$1\").id" pagefs branch list -V "$m"; }
read -ra ends <<<"$(getfattr --absolute-names --only-values -n user.pagefs.span "$m" | xargs)"
ok 'after failovers, the ends of each span of history can be entered' \
    ls "${ends[@]/#/$m/.pagefs/snapshots/main@}"
ok '... and the first is before the branch was made' \
    test "${ends[0]}" '<' "$(getfattr --absolute-names --only-values -n user.pagefs.created "$m")"
before=$(names)
json .heir_gone false 'moving the name can be repeated' succeed 1 "$(id_of main)"
json .error.code ESTALE '... not to a second heir' succeed 1 "$(id_of main-replica-2)"
json .heir_gone true '... nor back' succeed "$(id_of main)" 1
json .error.code EAGAIN '... and an unknown heir may yet exist' succeed "$(id_of main)" 999
echo "$(id_of dev) main" >"$m/.pagefs/branches/dev/data/pagefs.replica"
fails 1 "can't run as a copy" 'marks that a user has forged: a replica' pg start dev --copy
echo "$(id_of dev) $((2 ** 32 + $(id_of main-replica-2)))" \
    >"$m/.pagefs/branches/dev/data/pagefs.heir"
fails 1 'has taken over' '... a seal' pg start dev --copy
is "$(names)" "$before" '... none of which changes a name'

quietly pagefs branch restore -V "$m" main --to "$(names | grep -o 'main-20[0-9T]*')"
quietly pg start main -p "$first"
is "$(sql "$first" 'select left(pg_walfile_name(pg_current_wal_lsn()), 8)')" 00000004 \
    'a restore to the old primary begins an unused timeline'
quietly pg replica main -p "$second"
set_second primary_conninfo ''
ok "a restore checks a configuration that includes a file of root's" \
    pagefs branch restore -V "$m" main --to main --restart
before=$(primary) && adopt "$before"
refused 'another timeline' 'a replica from before a restore'
is "$(primary)" "$before" '... which has not stopped the primary'
quietly pg stop main-replica && quietly pg stop main

# ---- on another machine --------------------------------------------------------------------------

# As in container images, no role is named like the owner of the files.
export PGUSER=shop
served_plain_up && elsewhere a branch=main && elsewhere b && pg_init "$T/a" -N -U shop ||
    bail 'no cluster'
echo 'wal_recycle = on' >>"$T/a/postgresql.conf"
m=$T/a && quietly pg start main -p "$first" && old=${started[-1]}
sql "$first" 'create table t (n int); select pg_switch_wal(); checkpoint' >"$T/.out"
sql "$first" 'vacuum full pg_authid' && sql "$first" checkpoint
m=$T/b
outputs 'psql finds the superuser' shop \
    env -u PGUSER pagefs psql -V "$m" main -XAtc 'select user'
says 'as a replica.*connect: .* -U shop postgres' 'a replica elsewhere' \
    pg replica main -n next -p "$second"
sql "$first" 'insert into t values (1)' && wait_for 60 rows "$second" 1
# The row may have come from the volume, before the replica has connected.
find_sender() {
    sql "$first" "select pid from pg_stat_replication where state <> 'startup'" | grep .
}
wait_for 60 find_sender && adopt "$(find_sender)" || bail 'no WAL sender'
sender=${started[-1]}
kill -STOP "$sender"
sql "$first" 'select pg_switch_wal(); insert into t select generate_series(2, 9999)' >"$T/.out"
ok '... lags' rows "$second" 1
says 'as the primary' '... is promoted while the primary runs' pg promote next
unlike "$out$err" 'level=' '... and prints no log lines'
ok '... has all rows' rows "$second" 9999
fails 2 'connection to server' '... the old one commits nothing' \
    sql "$first" 'insert into t values (0)'
kill -CONT "$sender" 2>/dev/null
ok '... and ends' wait_for 60 ended "$old"
like "$(names)" '^"main-20[0-9T]+ main"$' '... its branch is kept'
quietly pagefs branch list -V "$T"/a.state.ro-* # with the answer, it gets the new catalog
fails 2 'Stale file handle' "... and its mount doesn't lead into the new one" ls "$T/a/base"

elsewhere c && m=$T/c && quietly pg replica main -p "$third"
sql "$second" 'insert into t values (0)' && wait_for 60 rows "$third" 10000
adopt "$(sql "$second" "select pid from pg_stat_replication where state <> 'startup'")"
sender=${started[-1]}
kill -STOP "$sender"
chmod 400 "$m/branches/main-replica/pg_wal"/0*
sql "$second" 'select pg_switch_wal(); insert into t values (0)' >"$T/.out"
fails 1 'runs here again' 'a replica fails when the primary is fenced' pg promote main-replica
kill -CONT "$sender" 2>/dev/null
adopt "$(head -n1 "$m/branches/main/postmaster.pid")"
ok '... which is started again, with all rows' rows "$second" 10001
quietly pg stop main-replica -m immediate && quietly pg stop main
umount_vol "$T/a" && umount_vol "$T/b" && umount_vol "$T/c"

elsewhere d branch=main && m=$T/d && quietly pg start main -p "$first"
quietly pg replica main -n beside -p "$second"
says 'as the primary' "a replica on its primary's own mount is promoted" pg promote beside
ok '... and takes commits' sql "$second" 'insert into t values (0)'
ok '... on top of all rows' rows "$second" 10002
quietly pg stop main
umount_vol "$m"
done_testing
