#!/bin/bash
# tier: full
# sanitizers: address
# The databases that a command of `dev run` creates stay out of the volume, and yet each copy of the
# run is complete, or says that it isn't.
unset TMPDIR # which may name /dev/shm, and the test covers that with its own
. "$(dirname "$0")/../../dev_lib.sh"
developer
mount -t tmpfs -o size=3G tmpfs /dev/shm || bail 'no memory'
main=$(dev init shop.dump 2>"$T/init.log") || bail "no database: $(<"$T/init.log")"
project=$(project_dir)

# hold [OPTION…]: begin a run that lasts until `finish`. Sets $name, $url and $data.
hold() {
    # shellcheck disable=SC2016 # the inner shell expands them
    spawn "${as_me[@]}" pagefs dev run "$@" -- sh -c 'echo "$PAGEFS_DB $DATABASE_URL" >draft
        mv draft began; while test -e began; do sleep 0.1; done'
    runner=$!
    wait_for 60 test -e began && read -r name url <began || bail 'no run'
    data=$project/mount/branches/${name/\//%2F}/data
}
finish() { rm began && wait "$runner"; }
in_db() { at "${1%/*}/$2" "$3"; } # URL DATABASE SQL
# create NAME: a database whose rows are only in its files, since a checkpoint follows.
create() {
    at "$url" "create database $1" &&
        in_db "$url" "$1" 'create table t as select generate_series(1, 1000) i' &&
        quietly dev_checkpoint
}
dev_checkpoint() { at "$url" 'create database flush' && at "$url" 'drop database flush'; }
oid_of() { at "$url" "select oid from pg_database where datname = '$1'"; }
is_below() { [[ $(me realpath "$data/base/$(oid_of "$1")") = "$2"/* ]]; }
leftovers() { find /dev/shm -maxdepth 1 -name 'pagefs-run-*' && ls "$project/volume.scratch"; }
rows='select count(*) from t'
psql_at() { me pagefs psql "$1" -U 'the app' -d "$2" -XAtq "${@:3}"; } # POINT DATABASE OPTION…
rows_at() { psql_at "$1" "$2" -c "$rows"; }
states() { ps -o state= --ppid "$server" -p "$server" | sort -u | xargs; }
is_paused() { test "$(states)" = T; }
is_running() { [[ $(states) != *T* ]]; }

# ---- where databases go --------------------------------------------------------------------------

hold
# A run keeps no history, but the checks below read past states of this one.
quietly me pagefs retention --branch "${name/\//%2F}" --time 1h || bail 'no history'
create tests
ok 'a new database is in memory' is_below tests /dev/shm
ok 'an earlier one stays in the volume' is_below "${url##*/}" "$data"
at "$url" 'create database clone template tests'
outputs 'a clone has its rows' 1000 in_db "$url" clone "$rows"
run at "$url" 'drop database clone'
is "$code: $out$err" '0: ' 'it is dropped without a warning'
outputs 'temporary files are on disk' "$project/volume.scratch/${name/\//%2F}/tmp" \
    me realpath "$data/base/pgsql_tmp"
base_backup() { # DIR
    local superuser
    superuser=$(at "$url" 'select rolname from pg_roles where oid = 10')
    # shellcheck disable=SC2046 # two options with their values
    me "$PGBIN/pg_basebackup" -U "$superuser" -c fast -D "$T/home/$1" \
        $(me sed -n '4s/^/-p /p; 5s/^/-h /p' "$data/postmaster.pid")
}
fails 1 'would lack all databases.*--no-scratch' 'a base backup is refused' base_backup refused
head_of_run() {
    me pagefs branch list -j |
        jq -r --arg n "${name/\//%2F}" '.branches[] | select(.name == $n).head'
}
before=$(head_of_run)
at "$url" 'set temp_buffers = 100; create temp table t as select generate_series(1, 500000)'
after=$(head_of_run)
ok "temporary tables of earlier databases aren't journaled" \
    test $((0x${after#*/} - 0x${before#*/})) -lt 5000000

server=$(me head -n1 "$data/postmaster.pid")
in_db "$url" tests 'insert into t values (0)'
victim=$(pgrep -P "$server" -f 'background writer')
kill -KILL "$victim"
has_recovered() { ! kill -0 "$victim" 2>/dev/null && in_db "$url" tests 'select' 2>/dev/null; }
wait_for 60 has_recovered
outputs 'it survives a crash of the server' 1001 in_db "$url" tests "$rows"

# ---- copies of the run ---------------------------------------------------------------------------

in_db "$url" tests 'delete from t where i = 0'
at "$url" 'delete from orders where id = 3'
says 'public.orders' 'the log of an earlier database has its names' me pagefs pg log "$name"
outputs 'psql on a copy' 1000 rows_at "$name" tests
outputs 'a run on a copy' 1000 dev run --from "$name" -- psql -XAtc "$rows" tests
quietly me pagefs branch create kept --from "$name"
quietly me pagefs branch create renewed --from "$name"
quietly me pagefs snapshot create moment --of "$name"
in_db "$url" tests 'delete from t where i > 500'
quietly me pagefs branch reset renewed --discard
outputs 'a branch that is reset to its parent' 500 rows_at renewed tests
outputs 'a snapshot' 1000 rows_at moment tests
ok 'an export' me pagefs export "$name" "$T/home/export"
ok '... has no link to the run' test -z "$(find "$T/home/export" -type l -o -name 'pagefs.base*')"
port=$(free_port)
quietly me "$PGBIN/pg_ctl" -D "$T/home/export/data" -l "$T/home/export.log" \
    -o "-p $port -k $T/home -c listen_addresses=127.0.0.1" start ||
    bail "the export doesn't start: $(<"$T/home/export.log")"
adopt "$(head -n1 "$T/home/export/data/postmaster.pid")"
outputs '... and plain Postgres finds the rows' 500 in_db "${url%:*}:$port/" tests "$rows"
quietly me "$PGBIN/pg_ctl" -D "$T/home/export/data" stop

quietly dev_checkpoint
in_db "$url" tests 'create table big as select generate_series(1, 3000000) i'
quietly dev_checkpoint
in_db "$url" tests 'delete from big where i % 100 = 0'
past=$name@$(now)
PAGEFS_LAZY_REDO=off outputs 'a past state starts without lazy redo' 2 \
    psql_at "$past" "${url##*/}" -c "$count"
ok '... also after a reset, which begins a new timeline' dev reset --from "$past"
outputs '... with its rows' 2 at "$(dev url)" "$count"
quietly dev stop main
outputs "... and later starts are as strict as Postgres' default" off \
    at "$(dev url)" 'show ignore_invalid_pages'
in_db "$url" tests 'drop table big'
outputs 'a past state has the earlier databases' 2 psql_at "$past" "${url##*/}" -c "$count"
fails 2 'may lack databases' '... says what it lacks' rows_at "$past" tests
fails 2 'FATAL.*is missing' '... and refuses connections to that' rows_at "$past" tests

# Only now: after a restart the WAL has page images, with which no page is missing in a recovery.
quietly dev stop "$name" && quietly dev url "$name"
outputs "the run's own server finds them after a restart" 500 in_db "$url" tests "$rows"
server=$(me head -n1 "$data/postmaster.pid")

# A client writes to two tables in each transaction.
in_db "$url" tests 'create table a (i int primary key); create table b (like a including all)'
echo "with n as (insert into a select count(*) from a returning i) insert into b table n;" >pair.sql
spawn "$PGBIN/pgbench" -n -T 600 -f pair.sql "${url%/*}/tests"
client=$!
for round in 1 2 3; do
    quietly dev_checkpoint
    before=$(in_db "$url" tests 'select count(*) from a')
    outputs "copy $round of a busy run has whole transactions, and all that were committed" t \
        psql_at "$name" tests -c 'set enable_seqscan = off' \
        -c "select count(*) >= $before and count(*) = (select count(*) from b) from a"
done
kill -ALRM "$client"
ok '... and the client has noticed nothing' wait "$client"

# ---- a command that is killed while it copies ----------------------------------------------------

mkdir stalling
printf '%s\n' '#!/bin/sh' "/bin/cp \"\$@\" && touch $PWD/copied && exec sleep 600" >stalling/cp
chmod -R a+rx stalling
spawn "${as_me[@]}" "PATH=$PWD/stalling:$T/bin:/usr/bin" pagefs branch create never --from "$name"
copier=$!
wait_for 60 test -e copied
ok 'the server is paused for a copy' is_paused
kill -KILL "$copier" && wait "$copier" 2>/dev/null
ok '... and goes on if the command is killed' wait_for 60 is_running
in_db "$url" tests 'delete from t where i > 400' && quietly dev_checkpoint
fails 2 'may lack databases' '... whose files are never used' rows_at "$name@$(now)" tests

# A command that is suspended lets the server go on, and then begins again.
printf '%s\n' '#!/bin/sh' "/bin/cp \"\$@\" && test -e $PWD/suspended && exit" \
    "touch $PWD/suspended && kill -STOP \$PPID" >stalling/cp
spawn "${as_me[@]}" "PATH=$PWD/stalling:$T/bin:/usr/bin" pagefs branch create late --from "$name"
copier=$!
wait_for 60 test -e suspended
in_db "$url" tests 'create table meanwhile as select 7' && quietly dev_checkpoint
kill -CONT "$copier"
ok 'a copy that was suspended succeeds' wait "$copier"
outputs '... and has what was written meanwhile' 7 psql_at late tests -c 'table meanwhile'

# The server goes on, and the command doesn't notice that before its request.
printf '%s\n' '#!/bin/sh' "/bin/cp \"\$@\" && kill -CONT $server \$(pgrep -P $server) &&" \
    "$PGBIN/psql -Xqc 'update meanwhile set \"?column?\" = 8' '${url%/*}/tests'" >stalling/cp
for kind in 'branch create stale --from' 'snapshot create stale --of'; do
    # shellcheck disable=SC2086 # several words
    fails 1 "'stale' would lack the databases" "${kind%% stale*} fails if the server has gone on" \
        me env "PATH=$PWD/stalling:$T/bin:/usr/bin" pagefs $kind "$name"
    is "$(me pagefs "${kind%% *}" list | grep -c stale)" 0 '... and leaves nothing behind'
done

oid=$(oid_of tests)
me truncate -s 100T "$data/base/$oid/huge"
fails 1 'they need .* free' "a copy that wouldn't fit is refused" \
    me pagefs branch create never --from "$name"
me rm "$data/base/$oid/huge"

# Each state while a capture is made and removed is complete, or says that it may not be.
is_complete_or_warns() {
    run psql_at "$1" tests -c "$rows" -c "select count(pg_relation_filepath(oid)) > 0 from pg_class
        where relkind = 'r' and (pg_stat_file(pg_relation_filepath(oid))).size >= 0"
    [[ $out = $'400\nt' || $err = *'may lack databases'* ]] || { echo "$out$err" && false; }
}
quietly me pagefs branch create captured --from "$name"
from=$(me pagefs branch list -j | jq -r '.branches[] | select(.name == "captured").fork')
to=$(head_of_run)
for part in 1 2 3; do
    lsn=$((0x${from#*/} + (0x${to#*/} - 0x${from#*/}) * part / 4))
    ok "a state within the removal of a capture ($part)" \
        is_complete_or_warns "$name@$(printf '%s/%X' "${from%/*}" "$lsn")"
done

ok 'a reset to the run' dev reset --from "$name"
ok 'the run ends' finish
outputs '... and leaves nothing behind' '' leftovers
main=$(dev url)
outputs 'the reset has kept the new database' 400 in_db "$main" tests "$rows"
outputs '... and the change to the earlier one' 2 at "$main" "$count"
outputs 'a branch has it, too' 1000 in_db "$(dev url kept)" tests "$rows"
data=$project/mount/branches/kept/data url=$(dev url kept)
ok '... in the volume' me test ! -L "$data/base"
ok '... where a base backup works' base_backup complete

# ---- a run that is protected ---------------------------------------------------------------------

hold
create failures
quietly me pagefs branch protect "$name"
huge=$(me realpath "$data/base/$(oid_of failures)")/huge
me truncate -s 100T "$huge"
finish
outputs "a protected run keeps databases that don't fit into the volume" 1000 \
    in_db "$(dev url "$name" 2>/dev/null)" failures "$rows"
me rm "$huge" && quietly dev stop "$name"
url=$(dev url "$name")
outputs '... until they do' '' leftovers
outputs '... and then has the new ones' 1000 in_db "$url" failures "$rows"
quietly me pagefs branch unprotect "$name" && quietly dev list
outputs '... and the earlier ones, as an ordinary database' 2 at "$url" "$count"

# ---- little memory -------------------------------------------------------------------------------

hold
create early
create dropped
dropped=$(me realpath "$data/base/$(oid_of dropped)")
fallocate -l 1G /dev/shm/other
has_switched() { grep -q 'further databases go to disk' "$T/spawn.$runner.log"; }
ok 'a run notices that memory is short' wait_for 60 has_switched
at "$url" 'create database late template early'
ok '... and puts the next database on disk' is_below late "$project/volume.scratch"
at "$url" 'drop database dropped'
ok "a dropped database's memory is freed" wait_for 60 test ! -e "$dropped"
outputs 'a copy has those in memory' 1000 rows_at "$name" early
outputs '... and those on disk' 1000 rows_at "$name" late
kill -KILL "$runner"
finish 2>/dev/null
project_stops() { quietly dev stop && leftovers; }
outputs 'dev stop removes what a killed run has left' '' project_stops

hold
create first
ok 'with little memory, a run begins on disk' is_below first "$project/volume.scratch"
finish
rm /dev/shm/other

hold --no-scratch
create inside
ok 'with --no-scratch, a new database is in the volume' is_below inside "$data"
finish
url=$(dev url) data=$project/mount/branches/main/data
create durable
ok 'outside a run, too' is_below durable "$data"
if me "$PGBIN/postgres" -D "$data" -c file_copy_method=clone -C port >/dev/null 2>&1; then
    quietly dev init --set file_copy_method=clone
    ok 'a run copies a template, although the project clones files' \
        dev run -- psql -Xc 'create database copied template template0 strategy file_copy'
fi
done_testing
