#!/bin/bash
# tier: full
# postgres: each version
# Servers on branches: one of a running server's branch starts while that goes on, both write, and
# each has what it wrote. A state of the past is there after it was dropped.
. "$(dirname "$0")/../../lib.sh"
need_postgres

V=$T/vol M=$T/mnt B=$T/mnt/branches
ok 'a volume is made' mkvol "$V"
ok 'all of it is mounted' mount_vol "$V" "$M" -o log="$T/log"
ok 'a cluster is made' pg_init "$B/main/pg"
main=$(free_port)
ok 'a server starts' pg_start "$B/main/pg" "$main"
sql "$main" 'create table t (id int primary key, who text)' >/dev/null
sql "$main" "insert into t select n, 'before' from generate_series(1, 10000) n" >/dev/null

# ---- a branch of a running server ----------------------------------------------------------------

writer() {
    local n
    for ((n = 100000; n < 1000000; n++)); do
        test ! -e "$T/enough" || return 0
        sql "$main" "insert into t values ($n, 'main') returning id" || return
    done
}
spawn writer
writing=$!
wait_for 60 test -s "$T/spawn.$writing.log" || bail 'nothing is written'
ok 'mkdir makes a branch of it' mkdir "$B/dev"
not_ok 'postmaster.pid is not in it' test -e "$B/dev/pg/postmaster.pid"
ok '... but in the running server' test -e "$B/main/pg/postmaster.pid"
dev=$(free_port)
ok 'a server starts on the branch while the other runs' pg_start "$B/dev/pg" "$dev"
is "$(sql "$dev" "select count(*) from t where who = 'before'")" 10000 'it has what was there'
ok 'the other goes on' test -n "$(tail -n1 "$T/spawn.$writing.log")"
seen=$(sql "$dev" "select max(id) from t")
is "$(sql "$dev" "select count(*) from t where who = 'main' and id > $seen")" 0 \
    'it does not see what is written to the other'
sql "$dev" "update t set who = 'dev' where id <= 5000" >/dev/null
sql "$main" "delete from t where id <= 100" >/dev/null
is "$(sql "$dev" "select count(*) from t where who = 'dev'")" 5000 'both are written to'
is "$(sql "$main" "select count(*) from t where who = 'dev'")" 0 '... and each is by itself'
is "$(sql "$main" "select count(*) from t where id <= 100")" 0 '... the other way as well'
run rmdir "$B/dev"
like "$err" 'not empty' 'a branch with a running server is not deleted'
like "$(cat "$T/log")" 'rmdir branches/dev: .*has files' '... the log says why'

before=$(sql "$main" 'select pg_current_wal_lsn()')
ok 'a branch after a checkpoint' pagefs -V "$V" branch create quick --checkpoint
redo=$("$PGBIN/pg_controldata" "$B/quick/pg" | awk '/REDO location/ { print $NF }')
is "$(sql "$main" "select '$redo'::pg_lsn >= '$before'")" t '... has nothing older to recover'
rm -r "$B/quick"

# ---- the past ------------------------------------------------------------------------------------

touch "$T/enough"
wait_for 60 ended "$writing" || bail 'its last insert does not end'
mkdir "$M/snapshots/good"
sleep 0.25
before_drop=$(date -u +%Y-%m-%dT%H:%M:%S.%NZ)
sleep 0.25
count=$(sql "$main" 'select count(*) from t')
sql "$main" 'drop table t' >/dev/null
sql "$main" checkpoint >/dev/null
ok 'the state before a table was dropped is there' \
    test -e "$M/snapshots/main@$before_drop/pg/PG_VERSION"
ok 'a branch of it is made' pagefs branch create lost --from "main@$before_drop" \
    --volume "$V"
lost=$(free_port)
ok 'a third server starts on it' pg_start "$B/lost/pg" "$lost"
is "$(sql "$lost" 'select count(*) from t')" "$count" 'the table is there, all of it'
like "$(sql "$main" 'select count(*) from t' 2>&1)" 'does not exist' 'and gone in the first'
is "$(sql "$dev" "select count(*) from t where who = 'dev'")" 5000 'the second still runs'

for server in main dev lost; do
    ok "the server on $server is stopped" pg_stop "$B/$server/pg"
done
ok 'branches without servers are deleted' rm -r "$B/lost" "$B/dev"
ok 'it is unmounted' umount_vol "$M"
ok 'the volume is clean' pagefs check "$V"
done_testing
