#!/bin/bash
# tier: full
# postgres: each version
# A cluster that goes back in time begins a new timeline: its archive takes everything and mixes no
# histories, a standby doesn't go on with rows that were abandoned, and logical slots are invalid.
# Twice, to the same state.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq

export PAGEFS_VOLUME=$T/v
v=$T/v m=$T/m port=$(free_port) pg=$T/m/pg
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
install -d -o postgres -m 700 "$T/archive" "$T/standby" "$T/recovered"
pg_init "$pg" -N || bail 'no cluster'
# The archive refuses what it has, as is usual; what is asked of it in vain does no harm.
cat >>"$pg/postgresql.conf" <<END
wal_level = logical
archive_mode = on
archive_command = 'test ! -e $T/closed && test ! -f $T/archive/%f && cp %p $T/archive/%f'
restore_command = 'cp $T/archive/%f %p'
END
rows() { sql "$1" 'select who, count(*) from t group by 1 order by 1' | tr '|\n' '= '; }
timeline() { sql "$port" 'select substr(pg_walfile_name(pg_current_wal_insert_lsn()), 8, 1)'; }
archived() {
    test "$(sql "$port" 'select failed_count from pg_stat_archiver')" = 0 &&
        ! compgen -G "$pg/pg_wal/archive_status/*.ready"
}
add_slot() {
    quietly sql "$port" "select pg_create_logical_replication_slot('$1', 'test_decoding')"
}
slots() {
    sql "$port" "select slot_name, wal_status = 'lost' from pg_replication_slots order by 1" | xargs
}
write() { # WHO: 20,000 rows, of which the archive gets all
    sql "$port" "insert into t select '$1', g from generate_series(1, 20000) g" &&
        sql "$port" 'select pg_switch_wal()' >"$T/.out" && sql "$port" checkpoint
}

pg_start "$pg" "$port" || bail 'no server'
as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$T/standby" -c fast -X stream -R 2>"$T/.err" ||
    bail "no backup: $(<"$T/.err")"
cp -a "$T/standby/." "$T/recovered"
echo "include_if_exists = '$T/slow.conf'" >>"$pg/postgresql.conf"
sql "$port" 'create table t (who text, n int)' && sql "$port" "insert into t values ('good', 1)"
add_slot early
quietly sql "$port" "select pg_create_physical_replication_slot('standby', true)"
touch "$T/closed" && sql "$port" 'select pg_switch_wal()' >"$T/.out"
ok 'a snapshot, of which the archive does not have all yet' pagefs snapshot create good
rm "$T/closed" && add_slot late && write abandoned
standby=$(free_port)
pg_start "$T/standby" "$standby" archive_mode=off || bail 'no standby'
has() { test "$(rows "$1")" = "$2"; }
wait_for 60 has "$standby" 'abandoned=20000 good=1 ' || bail 'the standby does not follow'

# feature: timelines
# feature: WAL archiving
restore() { pagefs branch restore main --to good --keep-as "old$1"; }
while_unmounted() { umount_vol "$m" && restore "$1" && mount_vol "$v" "$m" -o branch=main; }
# A number is left out if the mount has ended a recovery that took too long.
newest=1
is_newer() { test "$(timeline)" -gt "$newest" && newest=$(timeline); }
for round in 2 3; do
    pg_stop "$pg"
    case $round in 2) run restore 2 ;; 3) run while_unmounted 3 ;; esac
    like "$out" 'new timeline.*pg_rewind or a new base backup' \
        "restored: it is said what to do with standbys"
    case $round in
    2) like "$out" 'slots there: early, late\.' '... and which slots are lost' ;;
    3) like "$(tail -n5 "$v.log")" 'invalidated .* slot early' '... the mount names the slot' ;;
    esac
    ok 'a server starts' pg_start "$pg" "$port"
    is "$(slots)" 'early|t standby|f' '... its logical slot is invalid'
    fails 1 'invalidated|no longer' '... and gives no changes' \
        sql "$port" "select pg_logical_slot_peek_changes('early', null, null)"
    ok '... and takes rows at once' write "new$round"
    ok '... in a timeline that was not there before' is_newer
    is "$(rows "$port")" "good=1 new$round=20000 " '... without what was abandoned'
    ok '... and the archive takes all of its WAL' wait_for 60 archived
    is "$(sql "$port" 'show restore_command')" "cp $T/archive/%f %p" '... with its own settings'
done
is "$(rows "$standby")" 'abandoned=20000 good=1 ' 'the standby keeps its history, and mixes none in'
pg_stop "$T/standby"
pg_stop "$pg"

mkfifo "$T/slow.conf" # for which Postgres waits
umount_vol "$m"
ok 'restored once more' restore 4
mount.pagefs "$v" "$m" -o branch=main </dev/null 2>"$T/.slow" &
slow=$!

rm "$T/recovered/standby.signal" && touch "$T/recovered/recovery.signal"
chown postgres "$T/recovered/recovery.signal"
pg_start "$T/recovered" "$standby" archive_mode=off || bail 'no recovery'
ok 'a backup from before is recovered from the archive to the present' \
    wait_for 60 has "$standby" 'good=1 new3=20000 '
pg_stop "$T/recovered"

ok 'a mount does not wait for a recovery that takes long' wait "$slow" || bail "$(<"$T/.slow")"
daemon_of[$m]=$(daemon_pid "$v")
adopt "${daemon_of[$m]}"
rm "$T/slow.conf"

# ---- in another's place --------------------------------------------------------------------------

ok 'a branch' pagefs branch create dev
run pagefs branch promote dev
like "$out" 'begun a new timeline' 'one that takes the place of the original does so, too'
ok 'a server starts' pg_start "$pg" "$port"
ok '... and takes rows at once' write promoted
is "$(timeline)" $((newest + 1)) '... in the next timeline'
ok '... and the archive takes its WAL' wait_for 60 archived
add_slot last
pg_stop "$pg"

pagefs branch create arrived --from good >"$T/.out" && b=$m/.pagefs/branches/arrived
rm -r "$b/pg" && cp -a "$pg" "$b/copied"
json '[.new_timeline, .lost_slots]' '[true,["last"]]' 'so does a cluster that has never run here' \
    pagefs branch reset arrived --to arrived --json
umount_vol "$m"
ok 'the volume is clean' pagefs check "$v"

# ---- a data directory that is the whole branch ---------------------------------------------------

# The server has looked for recovery.signal, and the kernel remembers that there is none.
export PAGEFS_VOLUME=$T/whole
pg=$m
mkvol "$T/whole" && mount_vol "$T/whole" "$m" -o branch=main && pg_init "$pg" -N ||
    bail 'no cluster'
pg_start "$pg" "$port" && pg_stop "$pg"
ok 'a branch' pagefs branch create dev
ok '... takes the place of the original' pagefs branch promote dev
pg_start "$pg" "$port"
is "$(timeline)" 2 '... and Postgres begins a new timeline'
pg_stop "$pg"
umount_vol "$m"
done_testing
