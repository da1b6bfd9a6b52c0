#!/bin/bash
# tier: full
# postgres: each version
# Copies of a cluster that has parts outside its data directory: a server on a copy writes to none
# of the original's files. What a server works on isn't taken from under it. And times between a
# restore and the state that it went back to.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq setpriv

export PAGEFS_VOLUME=$T/v
v=$T/v m=$T/m port=$(free_port)
mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" || bail 'no mount'
main=$m/branches/main
# Of the server on that branch. Other tests take ports, too, so it may change at each start.
port_of() { pagefs pg list -j | jq --arg b "$1" '.servers[] | select(.branch == $b).port'; }
# As in a container that may not make mount namespaces.
unconfined() { setpriv --bounding-set -sys_admin "$@"; }
sum() { find "$@" -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum; }

# ---- a tablespace and the WAL beside the data directory ------------------------------------------

# feature: tablespaces
# feature: pg_wal as a link
install -d -o postgres -m 700 "$main/space" "$main/wal"
pg_init "$main/data" --waldir="$main/wal" || bail 'no cluster'
pg_start "$main/data" "$port" || bail 'no server'
sql "$port" "create tablespace beside location '$main/space'"
sql "$port" 'create table t tablespace beside as select generate_series(1, 50000) as n'
fails 125 "space was made after the last checkpoint.*later state, after a CHECKPOINT" \
    'recovery would make a new tablespace where the original has it: no psql without a sandbox' \
    unconfined pagefs psql main -c 'select 1'
outputs '... but in one, recovery makes it in the copy' 50000 pagefs psql --throwaway main \
    -qAt -c 'select count(*) from t' -c 'drop table t' -c checkpoint -c 'drop tablespace beside'
sql "$port" checkpoint
is "$(sql "$port" 'select count(*) from t')" 50000 '... and the original keeps its own'
install -d -o postgres -m 700 "$main/"$'a\nb'
sql "$port" "create tablespace lines location '$main/"$'a\nb\''
sql "$port" 'select pg_switch_wal()' >"$T/.out"
for unused in 000000010000000F000000{00..20}; do # what Postgres makes in advance
    as_postgres truncate -s 16M "$main/data/pg_wal/$unused"
done
fails 125 'a.*b was made after the last checkpoint' \
    'one whose path has two lines is found, among unused segments' \
    unconfined pagefs psql main -c 'select 1'
rm "$main/data/pg_wal/"000000010000000F*
sql "$port" 'drop tablespace lines' && sql "$port" checkpoint
pagefs branch create damaged >"$T/.said" && for segment in "$m/branches/damaged/wal/"0*; do
    truncate -s 0 "$segment"
done
fails 125 "can't find out which tablespaces.*ends before the checkpoint" \
    "WAL that can't be read doesn't count as harmless" pagefs psql damaged -c 'select 1'
outputs 'psql has a table of a tablespace' 50000 pagefs psql --throwaway main -qAt \
    -c 'select count(*) from t' -c 'delete from t' -c checkpoint -c 'drop table t'
is "$(sql "$port" 'select count(*) from t')" 50000 '... and takes nothing from the original'
pg_stop "$main/data" || fail 'the server stops'
before=$(sum "$main/space" "$main/wal" "$main/data")
ok 'a branch' pagefs branch create dev
ok 'a server on it' pagefs pg start dev --set "unix_socket_directories=$PGSOCKETS"
dev=$(port_of dev)
sql "$dev" 'update t set n = n + 1' && sql "$dev" 'vacuum full t' && sql "$dev" checkpoint
outputs '... works' 50000 sql "$dev" 'select count(*) from t'
sql "$dev" "copy (select 'copy') to '$main/space/written'"
outputs "... and a path of the original leads to the copy's file" copy \
    cat "$m/branches/dev/space/written"
is "$(sum "$main/space" "$main/wal" "$main/data")" "$before" '... on files of its own'
install -d -o postgres -m 700 "$m/branches/dev/own"
sql "$dev" "create tablespace own location '$m/branches/dev/own'"
sql "$dev" 'create table mine tablespace own as select 7 as n'
ok '... until it crashes' pagefs pg stop dev --mode immediate
ok 'recovery makes its own new tablespace again' \
    pagefs pg start dev --set "unix_socket_directories=$PGSOCKETS"
dev=$(port_of dev)
outputs '... with what is in it' 7 sql "$dev" 'select n from mine'
sql "$dev" 'drop table mine' && sql "$dev" 'drop tablespace own' && sql "$dev" checkpoint

# ---- names that a server works by ----------------------------------------------------------------

fails 1 'pagefs pg stop' 'its branch is not renamed' pagefs branch rename dev other
fails 1 'pagefs pg stop' '... nor promoted' pagefs branch promote dev
ok 'it stops' pagefs pg stop dev
ok 'now the branch is renamed' pagefs branch rename dev other
ok '... and a server runs on it' pagefs pg start other --set "unix_socket_directories=$PGSOCKETS"
outputs '... with its own files' 50000 sql "$(port_of other)" 'select count(*) from t'
ok '... and stops' pagefs pg stop other

# ---- parts that are elsewhere --------------------------------------------------------------------

install -d -o postgres -m 700 "$T/outside"
as_postgres mv "$main/data/base" "$T/outside/base" && ln -s "$T/outside/base" "$main/data/base"
fails 125 'base leads to .*not part of the branch' 'databases outside the volume: no psql' \
    pagefs psql main -c 'select 1'
rm "$main/data/base" && as_postgres mv "$T/outside/base" "$main/data/base"
ln -s "$main/data" "$main/link"
fails 125 'link is a link to .*not in the branch' 'a link to the original is no copy' \
    pagefs psql -D link main -c 'select 1'
rm "$main/link"
pg_start "$main/data" "$port" || bail 'no server'
pg_control() {
    as_postgres "$PGBIN/pg_controldata" "$1" |
        sed -n "s/^Latest checkpoint's $2: *//p"
}
label="START WAL LOCATION: $(pg_control "$main/data" 'REDO location')"
label+=" (file $(pg_control "$main/data" 'REDO WAL file'))"
sql "$port" "create tablespace outside location '$T/outside'" && sql "$port" checkpoint
outputs "an earlier copy doesn't see the original's tablespace outside the volume" 0 \
    pagefs psql other -Atc "select count(*) from pg_ls_dir('$T/outside')"
outputs '... nor where root may not trace the server' 0 setpriv --bounding-set -sys_ptrace \
    pagefs psql other -Atc "select count(*) from pg_ls_dir('$T/outside')"
fails 125 'not part of the branch' 'a tablespace outside the volume: no psql' \
    pagefs psql main -c 'select 1'
sql "$port" 'create table out (n int) with (autovacuum_enabled = off) tablespace outside'
sql "$port" 'insert into out values (1)'
quietly pagefs snapshot create one-row
quietly pagefs branch create again
sql "$port" 'insert into out values (2)' && sql "$port" checkpoint
before=$(sum "$T/outside")
json .recovered false "a copy that is reset isn't recovered through such a link" \
    pagefs branch reset again --to one-row --discard -j
is "$(sum "$T/outside")" "$before" "... which would overwrite the original's table"
original=$(head -n1 "$main/data/postmaster.pid")
fails 1 'nothing was changed.*outside the volume and can.t go back' \
    'nor does the original go back without that tablespace' \
    pagefs branch restore main --to one-row --restart
ok '... and its server was never stopped' alive "$original"
pg_stop "$main/data"
fails 1 'outside the volume and can.t go back' '... nor is a copy promoted' \
    pagefs branch promote again
before=$(sum "$T/outside")
umount_vol "$m" && quietly pagefs branch restore main --to one-row --keep-as whole
mount_vol "$v" "$m" || bail 'no mount'
fails 1 'has gone back in time; return to the state that was kept' \
    'after such a restore without a mount, no server starts' pagefs pg start main
is "$(sum "$T/outside")" "$before" '... and no recovery has run'
ok '... and the way back is open' pagefs branch reset main --to whole --keep-as mixed
pg_start "$main/data" "$port" || bail 'no server'
outputs '... with all rows' 2 sql "$port" 'select count(*) from out'
sql "$port" 'create table gone () tablespace outside' && sql "$port" checkpoint
quietly pagefs snapshot create not-gone
sql "$port" 'drop table gone' && sql "$port" checkpoint
fails 1 'outside the volume and can.t go back' 'a table that was dropped there counts, too' \
    pagefs branch restore main --to not-gone --restart
sql "$port" 'drop table out'
sql "$port" 'drop tablespace outside' && sql "$port" checkpoint
echo "16384 $main/space" >"$main/data/tablespace_map"
fails 125 'tablespace_map: this is a base backup' 'nor of a backup whose map leads elsewhere' \
    pagefs psql main -c 'select 1'
rm "$main/data/tablespace_map"
echo "$label" >"$main/data/backup_label"
fails 125 'outside was made after the last checkpoint' \
    'nor of one whose recovery begins before a new tablespace' pagefs psql main -c 'select 1'
rm "$main/data/backup_label"
outputs '... without it there is' 1 pagefs psql main -Atc 'select 1'
pg_stop "$main/data" || fail 'the server stops'

# ---- an original that was replaced, slots, a standby that followed its primary -------------------

pg_start "$main/data" "$port" || bail 'no server'
sql "$port" "select pg_create_physical_replication_slot('kept', true)" >"$T/.out"
outputs 'a copy has no replication slots' 0 \
    pagefs psql main -qAtc 'select count(*) from pg_replication_slots'
install -d -o postgres -m 700 "$main/standby" "$main/space2" "$main/space3"
as_postgres "$PGBIN/pg_basebackup" -p "$port" -D "$main/standby" -c fast -X stream -R \
    -T "$main/space=$main/space2" 2>"$T/.err" || bail "no backup: $(<"$T/.err")"
standby=$(free_port)
pg_start "$main/standby" "$standby" hot_standby=on wal_keep_size=1GB || bail 'no standby'
echo 'recovery_min_apply_delay = 1h' >>"$main/standby/postgresql.conf" # for who starts now
sql "$port" 'create table late as select generate_series(1, 1000) as n'
received() {
    test "$(sql "$port" 'select flush_lsn = pg_current_wal_flush_lsn()
        from pg_stat_replication')" = t
}
wait_for 60 received || fail 'the standby receives what comes'
outputs 'a copy of a standby has all that was received, and can be written' 999 \
    pagefs psql --throwaway -D standby main -qAt -c 'delete from late where n = 1' \
    -c 'select count(*) from late'
sed -i '/apply_delay/d' "$main/standby/postgresql.conf"
cp "$main/standby/global/pg_control" "$T/before"
sql "$port" 'select pg_switch_wal()' >"$T/.out" && sql "$port" 'create table switched as select 1'
sql "$port" checkpoint
sql "$standby" checkpoint
pg_stop "$main/data"
cp "$main/standby/global/pg_control" "$T/after"
ok 'the standby is promoted' as_postgres "$PGBIN/pg_ctl" promote -w -D "$main/standby"
sql "$standby" 'create table later as select 1 as n'
outputs 'a copy of it has what came then' 1 pagefs psql -D standby main -qAtc 'select n from later'
touch "$main/standby/standby.signal" # as one that followed it there would have
outputs '... also of a standby on that timeline' 1 \
    pagefs psql -D standby main -qAtc 'select n from later'
rm "$main/standby/standby.signal"
sql "$standby" "create tablespace newer location '$main/space3'"
pg_stop "$main/standby"
for control in before after; do
    cp "$T/$control" "$main/standby/global/pg_control"
    fails 125 'space3 was made after the last checkpoint' \
        "nor of a state of the timeline before a new tablespace, $control its last segment" \
        unconfined pagefs psql -D standby main -c 'select 1'
done
rm -r "$main/standby" "$main/space2" "$main/space3"

ok 'restored in place' pagefs branch restore main --to main --keep-as replaced
pg_start "$main/data" "$port" || bail 'no server'
says 'as a copy' 'a server on what was there' \
    pagefs pg start replaced --set "unix_socket_directories=$PGSOCKETS"
dev=$(port_of replaced)
sql "$dev" 'delete from t' && sql "$dev" 'vacuum full t' && sql "$dev" checkpoint
sql "$port" checkpoint
is "$(sql "$port" 'select count(*) from t')" 50000 '... takes nothing from what is there now'
ok '... and stops' pagefs pg stop replaced
printf "archive_mode = on\narchive_command = 'true'\n" >>"$main/data/postgresql.conf"
{ pagefs branch create copy && pagefs branch restore copy --to copy --keep-as before; } \
    >"$T/.said" || fail 'a copy'
ok 'a copy that was restored' pagefs pg start copy --set "unix_socket_directories=$PGSOCKETS"
dev=$(port_of copy)
is "$(sql "$dev" 'show archive_mode')" off '... is still a copy'
pagefs pg stop copy >"$T/.said"
pg_stop "$main/data"

# ---- a cluster with its configuration elsewhere, as Debian has it --------------------------------

version=$(<"$main/data/PG_VERSION")
export PG_CLUSTER_CONF_ROOT=$T/etc
conf=$T/etc/$version/test
mkdir -p "$conf"
mv "$main/data/"{postgresql,pg_hba,pg_ident}.conf "$conf"
as_postgres mkfifo "$main/data/postgresql.conf"
fails 1 "postgresql.conf isn't a regular file" 'a pipe hangs nobody' pagefs pg start main
rm "$main/data/postgresql.conf"
fails 1 'no cluster in .* has this data directory; --set config_file=' \
    'without its configuration there is no server' pagefs pg start main
debian=$(free_port)
cat >>"$conf/postgresql.conf" <<EOF
data_directory = '$main/data'
hba_file = '$conf/pg_hba.conf'
ident_file = '$conf/pg_ident.conf'
external_pid_file = '$PGSOCKETS/test.pid'
port = $debian
max_connections = 130
timezone = 'Asia/Tokyo'
EOF
ok 'a server with it' pagefs pg start main --set max_prepared_transactions=7
outputs '... has its port and settings' 130 sql "$debian" 'show max_connections'
cat >>"$conf/postgresql.conf" <<'EOF' # for who starts now
shared_preload_libraries = 'pg_partman_bgw, pg_stat_statements'
archive_cleanup_command = 'false'
port = 5433
EOF
# feature: prepared transactions
sql "$debian" "begin; create table prepared as select 1; prepare transaction 'one'"
outputs 'a copy has them too, and room for what was prepared, but no work of its own' \
    "130 7 Asia/Tokyo one off pg_stat_statements" pagefs psql main -XAtF ' ' -c "
    select current_setting('max_connections'), current_setting('max_prepared_transactions'),
        current_setting('timezone'), (select gid from pg_prepared_xacts),
        current_setting('cron.launch_active_jobs') || current_setting('archive_cleanup_command'),
        current_setting('shared_preload_libraries')"
{ pagefs branch create debian && pagefs pg start debian; } >"$T/.said" || fail 'a server on a copy'
like "$(pagefs pg list -H)" "main.*$debian.*debian.*ready" '... runs beside it'
unlike "$(pagefs pg list -H)" $'\t5433\t' '... and leaves the original its port'
pagefs pg stop debian >"$T/.said" && pagefs pg stop main >"$T/.said"

# ---- back, and back to later ---------------------------------------------------------------------

echo 1 >"$main/f" && sync "$main/f" && sleep 0.3 && first=$(now) && sleep 0.3
echo 2 >"$main/f" && sync "$main/f" && sleep 0.3 && second=$(now) && sleep 0.3
echo 3 >"$main/f" && sync "$main/f" && sleep 0.3
ok 'restored' pagefs branch restore main --to "main@$first" --keep-as old
is "$(cat "$main/f")" 1 '... to what was then'
outputs 'what was before is there' 1 pagefs cat "main@$first:f"
fails 1 "past of another branch: old@" 'what it went back behind is no past of it' \
    pagefs branch restore main --to "main@$second"
outputs '... but of the one that was kept' 2 pagefs cat "old@$second:f"
ok '... where it can be had' pagefs branch reset main --to "old@$second" --discard
is "$(cat "$main/f")" 2 '... as it was then'
ok 'a new branch' pagefs branch create new
outputs 'a moment ago it was as its parent' 2 pagefs cat "new@-0s:f"
umount_vol "$m"
ok 'the volume is clean' pagefs check "$v"
done_testing
