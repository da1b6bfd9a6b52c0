#!/bin/bash
# tier: full
# sanitizers: address
# postgres: each version
# pagefs psql and pagefs pg, with a real Postgres: queries on the past while the present goes on,
# servers on branches, and that nothing is left behind, whatever is killed.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq setpriv
unset PAGEFS_VOLUME PGHOST PGUSER PGDATABASE
cd "$T" || exit

main_sql() { PGHOST=$PGSOCKETS PGUSER=postgres sql "$port" "$@"; }

branches() { pagefs branch list -H | cut -f1 | grep '^psql-'; }

# left_behind PID…: what a `pagefs psql` of this volume leaves: processes, branches, mounts.
left_behind() {
    local id
    for id in "$@"; do
        ! alive "$id" || echo "process $id"
    done
    branches
    awk -v v="$v" '/ - fuse.pagefs / && $0 ~ v " " && $5 ~ "^/tmp/pagefs-[^.]*/m$" { print $5 }' \
        /proc/self/mountinfo
}
nothing_left() {
    local left
    left=$(left_behind "$@")
    test -z "$left" || { echo "left: $left" && cat "$T"/spawn.*.log && return 1; }
}

# ---- a cluster in the root of main, that is written to -------------------------------------------

v=$T/v m=$T/m port=$(free_port)
mkvol "$v" || bail 'no volume'
export PAGEFS_VOLUME=$v
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
pg_init "$m" -N || bail 'no cluster'
pg_start "$m" "$port" archive_mode=on archive_command=false || bail 'no server'
main_sql 'create table t as select generate_series(1, 1000) as n' || bail 'no table'
# The state at a time may be 100 ms too new: the pause keeps that to a few rows.
writer() {
    while test ! -e "$T/enough" && PGHOST=$PGSOCKETS PGUSER=postgres "$PGBIN/psql" -p "$port" -Xqc \
        'insert into t select max(n) + 1 from t'; do sleep 0.02; done
}
spawn writer
writer=$!
count() { main_sql 'select count(*) from t'; }
more_than() { test "$(count)" -gt "$1"; }
wait_for 60 more_than 1000 || bail 'nobody writes'

for at in 1 2 3; do
    before=$(count)
    then=$(now)
    after=$(count)
    wait_for 60 more_than $((after + 20)) || bail 'nobody writes'
    found=$(pagefs psql "main@$then" -XAtc 'select count(*) from t')
    ok "$at: at $then there were $before to $after rows and 10 more at most: $found" \
        test "$found" -ge "$before" -a "$found" -le $((after + 10))
    is "$(pagefs psql "main@$then" -XAtc 'select count(*) from t')" "$found" "$at: and still"
done
ok 'main goes on' more_than "$found"
pagefs snapshot create named >"$T/.said"
is "$(pagefs psql named -XAtc 'select count(*) = max(n) from t')" t 'on a snapshot'
before=$(count)
lsn=$(main_sql 'select pg_current_wal_flush_lsn()')
ok 'on an LSN of Postgres' \
    test "$(pagefs psql "main@pg:$lsn" -XAtc 'select count(*) from t')" -ge "$before"
touch "$T/enough"
wait_for 60 ended "$writer" # its last insert
all=$(count)
is "$(pagefs psql main -XAtc 'select count(*) from t')" "$all" 'on the head'
outputs 'what is changed there stays there' "$all" pagefs psql --throwaway main -XAtq \
    -c 'delete from t' -c "select $all"
is "$(count)" "$all" '... and not here'

# ---- what psql is given, and what it gives back --------------------------------------------------

outputs 'a script on standard input' $'1\n2' pagefs psql main -XAt -f - <<<'select 1; select 2;'
outputs 'another database' template1 pagefs psql main -d template1 -XAtc \
    'select current_database()'
outputs 'PGDATABASE' template1 env PGDATABASE=template1 pagefs psql main -XAtc \
    'select current_database()'
outputs 'elsewhere in the environment' postgres env PGHOST=/none PGPORT=1 PGSERVICE=none \
    PGHOSTADDR=10.0.0.1 pagefs psql main -XAtc 'select current_user'
outputs 'it archives nothing, subscribes to nothing' $'off\n0' pagefs psql main -XAt \
    -c 'show archive_mode' -c 'show max_logical_replication_workers'
outputs 'the server gets none of the keys in the environment' postgres \
    env AWS_SECRET_ACCESS_KEY=key pagefs psql --throwaway main -XAtq \
    -c 'create temp table env (v text)' \
    -c "copy env from program 'env'" -c "select substr(v, 6) from env where v ~ '^(AWS|USER=)'"
outputs '--set' 7MB pagefs psql --set work_mem=7MB main -XAtc 'show work_mem'
fails 1 'division by zero' 'exit code: a query that fails' pagefs psql main -Xc 'select 1/0'
fails 3 'division by zero' '... a script' pagefs psql main -X -v ON_ERROR_STOP=1 -f - \
    <<<'select 1/0'
fails 2 'database "none" does not exist' '... no such database' pagefs psql main -d none -c ''
fails 125 'did not start.*unrecognized.*nonsense' '... a server that does not start' \
    pagefs psql --set nonsense=1 main -c ''
fails 125 "no branch or snapshot 'none'" '... no such point' pagefs psql none -c ''
fails 125 'is not written yet' '... not yet' pagefs psql main@9/0 -c ''
fails 125 '/none/postgres: No such file' '... no programs' pagefs psql --pg-bindir /none main
fails 125 'none is not a data directory' '... no data' pagefs psql -D none main
ok 'nothing is left of all that' nothing_left

# ---- branches that are different -----------------------------------------------------------------

b=$m/.pagefs/branches
pagefs branch create other >"$T/.said" || bail 'no branch'
touch "$b/other/standby.signal" "$b/other/recovery.signal"
rm "$b/other/postgresql.conf" "$b/other/pg_hba.conf" "$b/other/pg_ident.conf"
outputs 'a standby, with its configuration elsewhere' "$all" \
    pagefs psql other -XAtc 'select count(*) from t'
echo 9.1 >"$b/other/PG_VERSION"
fails 125 'of Postgres 9.1, and there is no /usr/lib/postgresql/9.1/bin/postgres.*there is' \
    'a version that is not here' pagefs psql other -c ''
rm "$b/other/PG_VERSION"
fails 125 'there is no cluster of Postgres in this branch' 'no cluster' pagefs psql other -c ''
mkdir "$b/other/.incomplete"
fails 125 "its import wasn't complete" '... yet' pagefs psql other -c ''
rmdir "$b/other/.incomplete"
ln -s PG_VERSION "$b/other/PG_VERSION"
fails 125 'PG_VERSION: Too many levels of symbolic links' 'one that cannot be looked at' \
    pagefs psql other -c ''
rm "$b/other/PG_VERSION"
cp -a "$m/PG_VERSION" "$b/other"
chown root "$b/other"
fails 125 'belongs to root' 'a cluster of root' pagefs psql other -c ''
chown postgres "$b/other"
mkdir "$b/other/a" "$b/other/b" "$b/other/b/c"
mv "$b/other/PG_VERSION" "$b/other/global" "$b/other/a"
cp -a "$b/other/a/PG_VERSION" "$b/other/a/global" "$b/other/b/c"
fails 125 'several clusters \((a, b/c|b/c, a)\): choose one with --pgdata' 'several clusters' \
    pagefs psql other -c ''
ok 'the branch can go' pagefs branch delete other

# ---- killed --------------------------------------------------------------------------------------

# start_one [WRAPPER]: a query that takes long; leaves its id in $query, those of its children in
# $children, and its directory in $private.
start_one() {
    spawn env --default-signal=INT "$@" pagefs psql main -Xc 'select pg_sleep(1000)'
    query=$!
    wait_for 120 sleeping || bail 'the query runs'
    mapfile -t children < <(pgrep -P "$query")
    adopt "${children[@]}"
    private=$(pagefs pg list -H | awk -F'\t' '$1 ~ "^psql-" { print $5 }')
    private=${private%/s}
    [[ $private == /tmp/pagefs-?????? ]] || bail "its directory is not '$private'"
}
# Not before: an interrupt that comes while psql still connects cancels nothing.
sleeping() {
    local server
    server=$(pgrep -P "$query" -x postgres) && pgrep -P "$server" -f 'SELECT'
}

for signal in INT TERM HUP; do
    start_one
    kill "-$signal" "$query"
    wait "$query"
    code=$?
    if test $signal = INT; then
        is "$code" 1 'SIGINT: psql says how it ends'
    else
        is "$code" $((128 + $(kill -l $signal))) "SIG$signal: the exit code"
    fi
    ok "SIG$signal leaves nothing" nothing_left "${children[@]}"
    not_ok '... nor its directory' test -e "$private"
done

start_one nohup
kill -HUP "$query"
kill -TERM "$query"
wait "$query"
is $? 143 'under nohup it is not SIGHUP that ends it'

start_one
kill -KILL "$query"
wait "$query"
gone_all() {
    local id
    for id in "${children[@]}"; do alive "$id" && return 1; done
    return 0
}
ok 'SIGKILL: server and psql end' wait_for 60 gone_all
left=$(branches)
expires=$(pagefs branch list -j | jq --arg b "$left" \
    '.branches[] | select(.name == $b) | .expires_ns / 1e9 - now | floor')
ok '... and the branch expires within the hour' test "$expires" -gt 3000 -a "$expires" -le 3600
ok '... if it is not deleted before' pagefs branch delete "$left"
rm -rf "$private"

# ---- servers on branches -------------------------------------------------------------------------

pagefs branch create dev >"$T/.said" || bail 'no branch'
says "^branch dev: Postgres [0-9]+ runs on it as a copy, process [0-9]+, port .*-h $PGSOCKETS" \
    'pg start' pagefs pg start dev
mapfile -t server < <(pagefs pg list -j | jq -r '.servers[] | select(.branch == "dev") |
    .pid, .port')
adopt "${server[0]}"
dev_sql() { PGHOST=$PGSOCKETS PGUSER=postgres sql "${server[1]}" "$@"; }
is "$(dev_sql 'select count(*) from t')" "$all" '... and it answers'
outputs '... on its socket only' '' dev_sql 'show listen_addresses'
is "$(dev_sql 'delete from t where n > 10; select count(*) from t; show archive_mode;
    show fsync')" \
    $'10\noff\non' '... can be written, archives nothing, and is durable'
is "$(count)" "$all" '... main is as it was'
says "BRANCH +VERSION.*main .* $port .*dev .* ${server[1]} " 'pg list' pagefs pg list
fails 1 "runs there already: process ${server[0]}" 'pg start twice' pagefs pg start dev
fails 1 'is in use' 'a branch with a server is not deleted' pagefs branch delete dev
is "$(stat -c '%U %a' "$b/dev/pagefs-postgres.log")" 'postgres 600' 'its log'
says "^branch dev: process ${server[0]} has stopped" 'pg stop' pagefs pg stop dev
not_ok '... it has' alive "${server[0]}"
fails 1 'no server runs on branch dev' 'pg stop twice' pagefs pg stop dev

# What the owner has put there.
log=$b/dev/pagefs-postgres.log
mv "$log" "$T/log"
echo "root's" >"$T/roots"
ln -s "$T/roots" "$log"
fails 1 'symbolic links' 'pg start follows no link from its log' pagefs pg start dev
is "$(stat -c %U "$T/roots")" root '... whose end keeps its owner'
rm "$log" && mkfifo -m 666 "$log"
fails 1 'not a regular file' '... waits for no pipe' timeout -s KILL 30 pagefs pg start dev
rm "$log" && touch "$b/dev/roots" && chmod 666 "$b/dev/roots" && ln "$b/dev/roots" "$log"
fails 1 'other hard links' '... and writes to no file that is elsewhere, too' pagefs pg start dev
rm "$log" "$b/dev/roots"
mkfifo -m 666 "$b/dev/postmaster.pid"
fails 1 'no server runs' 'nor does pg stop wait for a pipe' timeout -s KILL 30 pagefs pg stop dev
rm "$b/dev/postmaster.pid"

other_port=$(free_port)
says "port $other_port" 'pg start on a port' pagefs pg start dev -p "$other_port" --set work_mem=7MB
server=("$(pagefs pg list -H | awk -F'\t' '$1 == "dev" { print $3 }')" "$other_port")
adopt "${server[0]}"
is "$(dev_sql 'select count(*) from t; show work_mem')" $'10\n7MB' \
    '... what it had written is there'
says 'has stopped' 'pg stop --mode immediate' pagefs pg stop dev --mode immediate
fails 1 'did not start.*nonsense' 'pg start with a wrong setting' \
    pagefs pg start dev --set nonsense=1
mkdir "$T/slow"
cat >"$T/slow/postgres" <<EOF
#!/bin/sh
case "\$*" in --version | *' -C '*) exec '$PGBIN/postgres' "\$@" ;; esac
echo \$\$ >'$b/dev/slow'
exec sleep 1000
EOF
chmod +x "$T/slow/postgres"
cp "$b/dev/global/pg_control" "$T/control"
flip "$b/dev/global/pg_control" 16
fails 1 "can't find out which tablespaces its recovery would create.*checksum is wrong" \
    'pg start with a damaged pg_control' pagefs pg start dev --pg-bindir "$T/slow"
cp "$T/control" "$b/dev/global/pg_control"
for signal in INT TERM; do
    rm -f "$b/dev/slow"
    spawn env --default-signal=INT pagefs pg start dev --pg-bindir "$T/slow"
    starting=$!
    wait_for 60 test -s "$b/dev/slow" || bail 'it does not start'
    slow=$(<"$b/dev/slow")
    adopt "$slow"
    kill -$signal "$starting"
    wait "$starting"
    is $? 1 "SIG$signal while a server starts"
    not_ok '... ends that, too' alive "$slow"
done
printf '%s\n' '#!/bin/sh' "echo 'postgres (PostgreSQL) 9.1.24'" >"$T/slow/postgres"
fails 1 "of Postgres ${PGBIN//[!0-9]/}, and the programs in $T/slow are those of 9.1.24" \
    'pg start with the programs of another version' pagefs pg start dev --pg-bindir "$T/slow"
fails 125 'are those of 9.1.24: --pg-bindir' '... nor psql' \
    pagefs psql --pg-bindir "$T/slow" main -c ''
rm "$b/dev/slow"
mkdir -p "$b/dev/1/2/3/data"
find "$b/dev" -mindepth 1 -maxdepth 1 ! -name 1 -exec mv -t "$b/dev/1/2/3/data" {} +
chown postgres: "$b/dev/1/2/3/data"
chmod 700 "$b/dev/1/2/3/data"
ok 'pg start deep below' pagefs pg start dev -D 1/2/3/data
fails 1 'no server runs' '... which is not looked for there' pagefs pg stop dev
fails 1 'not a data directory' 'pg stop of no data directory' pagefs pg stop dev -D 1/2
says 'has stopped' '... which pg stop is told' pagefs pg stop dev -D /1/2/3/data/
(cd "$b/dev/1/2/3/data" && exec sleep 100) &
other=$!
adopt "$other"
as_postgres tee "$b/dev/1/2/3/data/postmaster.pid" <<<"$other" >"$T/.said"
fails 1 'no server runs' 'another process in the data directory is none' \
    pagefs pg stop dev -D 1/2/3/data
ok '... and goes on' alive "$other"
end_process TERM "$other"
rm "$b/dev/1/2/3/data/postmaster.pid"
fails 1 'no branch none' 'pg start on no branch' pagefs pg start none
fails 1 'no branch none' 'pg stop on no branch' pagefs pg stop none
ok 'the branch can go' pagefs branch delete dev

# ---- somebody else, and without a mount ----------------------------------------------------------

cp "$(command -v pagefs)" "$T/pagefs-for-all"
fails 125 'Permission denied' 'somebody else' setpriv --reuid=65534 --regid=65534 \
    --clear-groups "$T/pagefs-for-all" psql main -c ''
pg_stop "$m" || bail 'main does not stop'
umount_vol "$m"
fails 1 'needs the volume to be mounted.*is not mounted' 'pg start without a mount' \
    pagefs pg start main
outputs 'psql mounts the volume for itself' "$all" pagefs psql main -XAtc 'select count(*) from t'
ok '... and nothing is left' nothing_left
cat >"$T/look" <<'EOF'
set -- $(grep " - fuse.pagefs $PAGEFS_VOLUME " /proc/self/mountinfo)
echo "$6"
setpriv --reuid=65534 --regid=65534 --clear-groups ls "$5/branches"
EOF
fails 0 'Permission denied' '... where nobody else gets in' pagefs psql main -Xc "\\! sh $T/look"
like "$out" 'nosuid,nodev' '... nor rights by what is in it'
fails 125 'none' '... nor after a failure' pagefs psql none -c ''
ok '... and nothing is left' nothing_left
mkvol "$T/broken"
mkdir "$T/broken/branches/99" # is removed, which the mount says first
rm -r "$T/broken/branches/1/journal"
fails 125 'mounting it failed: .*journal.* is missing' 'why a mount failed' \
    pagefs psql -V "$T/broken" main -c ''
start_one
mount=$(daemon_pid "$v")
adopt "$mount"
kill -KILL "$query"
wait "$query"
ok 'killed, its mount goes with it' wait_for 60 gone "$mount"
ok '... server and psql as well' wait_for 60 gone_all
is "$(grep -c " - fuse.pagefs $v " /proc/self/mountinfo)" 0 '... nothing is mounted'
rm -rf --one-file-system "$private"
ok 'the branch can go' pagefs branch delete "$(branches)"
fails 125 'is saved, since its mount failed' "psql's success doesn't hide a failure of that mount" \
    pagefs psql main -Xc "\\! kill -KILL \$(sed -n 's/^pid=//p' $v/lock)"
mount_vol "$v" "$m" -o ro || bail 'no read-only mount'
fails 125 'in use' 'a read-only mount is in the way' pagefs psql main -c ''
umount_vol "$m"

# ---- the whole volume, the cluster below its branch ----------------------------------------------

mount_vol "$v" "$m" || bail 'no mount'
install -d -o postgres -m 700 "$m/branches/main/data"
(cd "$m/branches/main" && mv [!d]* data)
outputs 'a cluster below the root, in a mount of all branches' "$all" \
    pagefs psql main -XAtc 'select count(*) from t'
outputs 'the snapshot has it where it was' t \
    pagefs psql named -XAtc 'select count(*) = max(n) from t'
says 'runs on it' 'pg start' pagefs pg start main
adopt "$(pagefs pg list -j | jq '.servers[0].pid')"
says 'has stopped' 'pg stop' pagefs pg stop main

for signal in KILL TERM; do
    pagefs pg start main >"$T/.said" || bail 'no server'
    lost=$(head -n1 "$m/branches/main/data/postmaster.pid")
    adopt "$lost"
    kill -STOP "$lost" # or it may end by itself, if one of its processes meets an error
    end_process $signal "$(daemon_pid "$v")"
    test $signal = TERM || umount_vol "$m"
    mount_vol "$v" "$m" || bail 'no mount'
    says "^main.*$lost.*mount gone" "SIG$signal to the mount: pg list has its server" \
        pagefs pg list -H
    fails 1 "mount is gone still runs, process $lost" '... pg start says that it is in the way' \
        pagefs pg start main
    says "process $lost has stopped" '... pg stop ends it' pagefs pg stop main
    says 'runs on it' '... and another can start' pagefs pg start main
    adopt "$(head -n1 "$m/branches/main/data/postmaster.pid")"
    says 'has stopped' '... and stop' pagefs pg stop main
done
umount_vol "$m"
ok 'the volume is clean' pagefs check "$v"

done_testing
