#!/bin/bash
# tier: full
# pagefs pg keep-warm: branches have little to recover and every commit, and the parent comes to
# no harm, whatever happens to its keeper.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq

export PAGEFS_VOLUME=$T/m
data=$T/m/branches/main/data
mkvol "$T/v" && mount_vol "$T/v" "$T/m" && pg_init "$data" -N --wal-segsize=1 || bail 'no cluster'
port=$(free_ports 3)
copy=$((port + 1)) front=$((port + 2))
echo 'autovacuum = off' >>"$data/postgresql.conf"

start() { # BRANCH PORT [OPTION…]
    quietly pagefs pg start "$1" -p "${@:2}" &&
        adopt "$(head -n1 "$T/m/branches/$1/data/postmaster.pid")"
}
is_warm() {
    pagefs pg list -j | jq -e ".servers[] | select(.branch == \"$1\") | .warm" >"$T/.warm"
}
keeper() { cut -d' ' -f2 "$data/pagefs.warm.pid"; }
backend() { cut -d' ' -f3 "$data/pagefs.warm.pid"; }
answers() { test "$(sql "$port" "$1")" = "$2"; }
alter() { sql "$port" "alter system $1" && quietly sql "$port" 'select pg_reload_conf()'; }
slots='select count(*) from pg_replication_slots'
fill() { sql "$port" "insert into t select generate_series(1, 20000)"; } # more than a segment
is_recent="select pg_current_wal_lsn() - redo_lsn < 70000 from pg_control_checkpoint()"

fails 2 'at least 64' 'a limit that checkpoints themselves would reach' \
    pagefs pg keep-warm main --wal 8K
start main "$port" --set max_replication_slots=0 || bail 'no server'
fails 1 'max_replication_slots' 'refused without a free slot' pagefs pg keep-warm main
quietly pagefs pg stop main
says 'from its next.*one CPU.*twofold.*log_checkpoints' 'a server that is stopped; the price' \
    pagefs pg keep-warm main --wal 64K
start main "$port" || bail 'no server'
ok '... is kept warm from its start' is_warm main
says 'ready, kept warm' '... which people are told' pagefs pg list
says 'main is kept warm' '... also by status' pagefs status
is "$(stat -c %U "/proc/$(keeper)")" postgres "the keeper has only the owner's rights"
outputs '... and no file on the volume' '' find "/proc/$(keeper)"/{fd/,cwd} -lname "$T/*"

# ---- branches ------------------------------------------------------------------------------------

sql "$port" 'create table t (n int)'
segment=$(sql "$port" 'select pg_walfile_name(pg_current_wal_lsn())')
quietly sql "$port" "select pg_create_restore_point('early')"
fill && fill
ok 'checkpoints follow the WAL' wait_for 60 answers "$is_recent" t
ok '... a restore point is found before them' \
    pagefs snapshot create early --of main@restore-point:early
ok '... and they leave the WAL to standbys without a slot' test -e "$data/pg_wal/$segment"
sql "$port" 'insert into t values (0)'
quietly pagefs branch create dev
# Postgres' programs, of which each start is noted.
mkdir "$T/bin" && install -o postgres /dev/null "$T/bin/starts"
# shellcheck disable=SC2016 # for that script
printf '#!/bin/sh\necho "$*" >>%s\nexec %s "$@"\n' "$T/bin/starts" "$PGBIN/postgres" \
    >"$T/bin/postgres" && chmod 755 "$T/bin" "$T/bin/postgres"
start dev "$copy" --pg-bindir "$T/bin"
outputs 'a branch has every commit' 40001 sql "$copy" 'select count(*) from t'
not_ok '... and its start asks Postgres for no setting' grep -o ' -C .*' "$T/bin/starts"
not_ok "... nor is it kept warm itself" is_warm dev
outputs '... nor has it the slot' 0 sql "$copy" "$slots"
ok "turning it off there" pagefs pg keep-warm dev --off
ok "... leaves the parent's keeper alone" is_warm main
quietly pagefs pg stop dev -m immediate

# ---- the keeper's life ---------------------------------------------------------------------------

old=$(keeper)
kill -KILL "$old"
ok 'a keeper that is killed leaves no slot' wait_for 60 answers "$slots" 0
not_ok '... and is missed' is_warm main
for _ in 1 2; do
    spawn pagefs pg keep-warm main
    both+=("$!")
done
ok 'two commands at once' eval "wait ${both[0]} && wait ${both[1]}"
like "$(<"$T/spawn.${both[0]}.log")" 'each 64' '... remember the limit'
ok '... and leave one keeper' wait_for 60 answers "$slots" 1

renames() { sql "$port" "alter database $1 rename to $2" -d template1; }
ok 'it makes way for a statement that needs its database' wait_for 120 renames postgres other
ok '... and again' wait_for 120 renames other postgres
is_in() { answers "select datname from pg_stat_activity where pid = $(backend)" "$1"; }
ok '... and comes back' wait_for 60 is_in postgres

alter "set max_wal_size = '2MB'"
old=$(backend)
kill -KILL "$old"
is_back() { test "$(backend)" != "$old" && is_warm main; }
ok 'it logs in again after a crash of the server' wait_for 120 is_back
outputs '... which has lost nothing' 40001 sql "$port" 'select count(*) from t'
first=$(sql "$port" 'select min(restart_lsn) from pg_replication_slots')
moves_on() { fill && answers "select restart_lsn > '$first' from pg_replication_slots" t; }
ok 'its slot lets WAL go at max_wal_size' wait_for 60 moves_on

quietly pagefs snapshot create now
ok "it isn't in the way of a restore" pagefs branch restore main --to now --restart
adopt "$(head -n1 "$data/postmaster.pid")"
ok '... and the new state is kept warm' is_warm main

old=$(keeper)
ok "it doesn't hold up a smart shutdown" timeout 120 pagefs pg stop main -m smart
has_ended() { ! grep -qv '^[0-9]* (.*) Z ' "/proc/$old/stat" 2>/dev/null; }
ok '... and ends with the server' wait_for 60 has_ended

spawn pagefs pg on-request main --idle 1s --listen "$front"
id=$!
ok 'a server on request' wait_for 60 sql "$front" "$slots" -h 127.0.0.1
like "$(<"$T/spawn.$id.log")" 'is kept warm' '... is kept warm'
ok '... but not awake' wait_for 60 grep Stopped "$T/spawn.$id.log"
end_process TERM "$id"

# ---- without slots -------------------------------------------------------------------------------

ok '--off' pagefs pg keep-warm main --off
start main "$port" --set wal_level=minimal --set max_wal_senders=0 --set max_wal_size=1GB \
    --set full_page_writes=on || bail 'no server'
not_ok '... lasts' is_warm main
sql "$port" "create table wide with (fillfactor = 90) as
    select generate_series(1, 900) n, repeat('x', 400) pad"
ok 'wal_level=minimal, and full_page_writes' pagefs pg keep-warm main --wal 64K
# A pass changes 50 pages: 5 KB of WAL, and after a checkpoint 400 KB of images.
pass='update wide set n = n where n % 18 = 0; commit; perform pg_sleep(0.02)'
from=$(sql "$port" 'select pg_current_wal_lsn()')
sql "$port" "do \$\$ begin for i in 1..30 loop $pass; end loop; end \$\$"
ok '... whose images hold checkpoints back' answers "select pg_current_wal_lsn() - '$from' < 2e6" t
fill && fill
ok '... checkpoints follow the WAL without a slot' wait_for 60 answers "$is_recent" t
quietly pagefs pg stop main -m immediate
ok 'the volume can be unmounted at once' umount_vol "$T/m"
done_testing
