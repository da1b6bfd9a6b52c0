#!/bin/bash
# A backup that would protect less than it seems to is refused, or exits with 4.
# tier: full
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq curl

v=$T/v m=$T/m data=$T/m/branches/main/data port=$(free_port) health=127.0.0.1:$(free_port)
export PAGEFS_VOLUME=$m
mkdir "$T/disk" && mkvol "$v" && mount_vol "$v" "$m" -o "metrics=$health" || bail 'no mount'
backup=file://$T/disk
back_up() { pagefs backup create "$backup" "$@"; }

# ---- the destination -----------------------------------------------------------------------------

mkdir "$v/copies" "$m/branches/main/copies"
fails 2 'lost together' "a backup in the volume's directory" pagefs backup create "file://$v/copies"
fails 2 'lost together' '... or on its mount' pagefs backup create "file://$m/branches/main/copies"

quietly pagefs retention --time 0 || bail 'no retention'
for day in monday tuesday wednesday; do
    echo "$day" >"$m/branches/main/day" && quietly back_up || bail 'no backup'
done
json '[.generations[].number]' '[1,2,3]' "a short retention doesn't shorten the backup's" \
    pagefs backup list --json "$backup"

mv "$T/disk" "$T/unmounted" && mkdir "$T/disk"
fails 1 'no longer has generation 3.*--ignore gone' 'a bare mount point is refused' back_up
outputs '... and stays empty' '' find "$T/disk" -type f -size +0
fails 2 'gone,outside,stale' 'an unknown obstacle' back_up --ignore all
ok 'a new backup can be begun there' back_up --ignore gone
ok '... and continued' back_up

# ---- parts of a cluster --------------------------------------------------------------------------

install -d -o postgres "$T/other" "$m/branches/main/inside"
pg_init "$data" -N --wal-segsize=1 && pg_start "$data" "$port" &&
    sql "$port" "create tablespace inside location '$m/branches/main/inside/'" &&
    sql "$port" "create tablespace other location '$T/other'" &&
    sql "$port" 'create table kept tablespace inside as select 1 n' || bail 'no cluster'
ok 'a tablespace outside with only temporary files is no loss, nor is one on the volume' \
    "$PGBIN/psql" -Xq -v ON_ERROR_STOP=1 -p "$port" \
    -c 'create temporary table brief tablespace other as select 1 n' \
    -c "\\! pagefs backup create '$backup' && touch '$T/complete'"
ok '... to the backup' test -e "$T/complete"

sql "$port" 'create table orders tablespace other as select 1 n'
lacks="pg_tblspc/[0-9]+ .*branch main leads to $T/other"
tells 4 "$lacks.*--ignore outside" 'with a table there, the backup is incomplete' back_up
fails 1 "$lacks" "... and isn't verified" pagefs backup verify "$backup"
says 'lacks data outside' '... and is listed so' pagefs backup list "$backup"
fails 4 "$lacks" '... and its restore says so' pagefs backup restore "$backup" "$T/restored"
has_problem() { pagefs status | grep -E "PROBLEM.*$lacks"; }
ok 'status reports the tablespace' wait_for 60 has_problem
says 'outside the volume.*503' '... and so does /health' curl -sw '%{http_code}' "$health/health"
says '200$' "... but the mount itself is fit" curl -sw '%{http_code}' "$health/health?of=process"
ok 'the user can accept that' back_up --ignore outside
ok '... also for the verification' pagefs backup verify "$backup"

sql "$port" 'alter table orders set tablespace inside'
ok 'the table has moved onto the volume' back_up
sql "$port" 'create database shop tablespace other'
tells 4 "$lacks" 'a database outside' back_up
sql "$port" 'drop database shop' && sql "$port" 'drop tablespace other'
has_no_problem() { ! has_problem; }
ok 'the problem ends with its cause' wait_for 60 has_no_problem
pg_stop "$data"

mkdir "$m/branches/app"
run_initdb "$m/branches/app/own" -N --wal-segsize=1 --waldir "$T/other" || bail 'no second cluster'
umount_vol "$m"
tells 4 "pg_wal .*branch app leads to $T/other" 'the WAL of a cluster on another branch' \
    pagefs backup create "$v" "$backup"
done_testing
