#!/bin/bash
# tier: full
# postgres: each version
# Whatever interrupts a lazy recovery, no wrong row is shown, and no commit is lost.
# VOLUME=served, remote or s3 runs this on such a volume.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../radosgw.sh"
need_postgres
need jq
has_lazy_redo || skip_all 'lazy redo is for Postgres 14 to 19'
m=$T/m port=$(free_port) other=$(free_port)
export PAGEFS_VOLUME=$m
case ${VOLUME:=local} in
local) mkdir "$T/disk" && mount -t tmpfs -o size=2G tmpfs "$T/disk" && v=$T/disk/v && mkvol "$v" ;;
remote) mkvol "$s" ;;
s3) need_s3 && s=s3://$s3_bucket/lazy-$$ && export AWS_ENDPOINT_URL_S3=$s3_endpoint && mkvol "$s" ;;
served) served_plain_up ;;
esac || bail 'no volume'

# mount_with FAILPOINT
mount_with() {
    if mountpoint -q "$m"; then
        # shellcheck disable=SC2004,SC2034 # for umount_vol: the supervisor is the last to end
        daemon_of[$m]=$(pagefs status -j | jq .supervisor.pid)
        umount_vol "$m" || bail 'no unmount'
    fi
    case $VOLUME in
    local) PAGEFS_FAILPOINT=$1 mount_vol "$v" "$m" -o supervise ;;
    remote | s3) PAGEFS_FAILPOINT=$1 on machine "$m" -o supervise ;;
    served) PAGEFS_FAILPOINT=$1 elsewhere m supervise ;;
    esac || bail 'no mount'
}
is_over() { pagefs status -j | jq -e '.lazy_redo == null'; }
# copy NAME [FROM [OPTION…]]: sets $server and $worker. All copies use one port.
copy() {
    quietly pagefs branch create "$1" --from "${2-main}" &&
        quietly pagefs pg start "$1" --port "$port" --set pagefs.lazy_redo=require "${@:3}" ||
        bail "no $1"
    server=$(head -n1 "$m/branches/$1/data/postmaster.pid") && adopt "$server"
    worker=$(pgrep -n --ns "$server" --nslist mnt -x pagefs-redo) # an earlier one may be ending
    sql "$port" 'update a set n = n + 1 where id <= 100'
}
sums='select (select sum(n) from a), (select sum(n) from b)' right='20100|40000'
try_sums() { sql "$port" "$sums" 2>/dev/null || echo failed; }
stop() { quietly pagefs pg stop "$@" && wait_for 60 is_over; }
# has_all BRANCH NAME [SUMS]: after a plain recovery
has_all() { outputs "$2" "${3-$right}" pagefs psql --set pagefs.lazy_redo=off "$1" -XAtc "$sums"; }
# comes_back BRANCH: its server has to end, and then start as usual.
comes_back() {
    ok '... and the server ends' wait_for 120 gone "$server"
    wait_for 60 is_over && quietly pagefs pg start "$1" --port "$port"
    outputs '... and has all commits after a start' "$right" sql "$port" "$sums"
    stop "$1"
}

mount_with redo-drain:1:fail # copies stay half done
data=$m/branches/main/data
pg_init "$data" -N --wal-segsize=1 && echo 'autovacuum = off' >>"$data/postgresql.conf" &&
    pg_start "$data" "$port" || bail 'no Postgres'
sql "$port" 'create table a (id int primary key, n int);
    insert into a select i, 0 from generate_series(1, 20000) i; create table b as table a'
sql "$port" checkpoint && sql "$port" 'update a set n = 1; update b set n = 2'
pg_stop "$data" immediate
mkdir "$m/branches/standby" && as_postgres touch "$m/branches/standby/data/standby.signal"

copy half
says 'lazy redo +half: [1-9][0-9]* of [0-9]+ pages pending' 'status shows it' pagefs status
has_all half 'a branch of a half-done copy has all commits'
says 'the same' '... also if it is recovered lazily itself' pagefs pg check-redo half
tells 0 'checking the lazy recovery' 'an export is checked' pagefs export half "$T/out"
pg_start "$T/out/data" "$other"
outputs '... and recovers without pagefs' "$right" sql "$other" "$sums"
pg_stop "$T/out/data" immediate
end_process QUIT "$(pgrep -P "$worker")"
outputs 'a redo process that has died is replaced' "$right" sql "$port" "$sums"
stop half

copy unlogged
sql "$port" 'create unlogged table u as select 7' && stop unlogged
outputs 'a shutdown waits for all pages, and keeps unlogged tables' "$right|7" \
    pagefs psql unlogged -XAtc "$sums, (table u)"
ok '... and the worker ends' wait_for 60 ended "$worker"

copy killed standby
outputs "a standby's copy is killed on its new timeline" 00000002 \
    sql "$port" 'select left(pg_walfile_name(pg_current_wal_lsn()), 8)'
pg_kill9 "$server"
comes_back killed

copy orphan
end_process KILL "$worker"
outputs 'without its worker, a copy shows no old rows' failed try_sums
comes_back orphan
has_lost_one() { pagefs status -j | jq -e '.redo.lost == 1'; }
ok '... and monitoring counts that' wait_for 60 has_lost_one

copy lost
mkfifo "$T/queries" # a session that is open already, and needs no new files
spawn "$PGBIN/psql" -p "$port" -XAtq -f "$T/queries"
session=$!
exec 8>"$T/queries" && echo "select 'ready' from b where false union all select 'ready';" >&8
wait_for 60 grep -q ready "$T/spawn.$session.log" || bail 'no session'
kill -STOP "$worker" && wait_for 60 stands_still "$worker" # or it would end the server at once
end_process KILL "$(pagefs status -j | jq .pid)"
outputs "nor after a crash of the mount's process" failed try_sums
echo 'select n from b offset 19999;' >&8 && exec 8>&- && wait "$session"
like "$(<"$T/spawn.$session.log")" 'Input/output error|connection' '... not even to an open session'
kill -CONT "$worker"
comes_back lost

mount_with redo-drain:1:fail
copy restarted
ok 'pagefs restart finishes a recovery first' pagefs restart
outputs '... and its server goes on' "$right" sql "$port" "$sums"
stop restarted

# After its replay, Postgres empties unlogged tables. It opens this pipe as one, and waits.
orphans=$m/branches/orphans/data pipe=base/1/99999_init
is_held() { grep -q 'redo done' "$orphans/pagefs-postgres.log"; }
mkdir "$m/branches/orphans" && as_postgres mkfifo "$orphans/$pipe"
spawn pagefs pg start orphans --port "$port" --set pagefs.lazy_redo=require
wait_for 120 is_held && server=$(head -n1 "$orphans/postmaster.pid") || bail 'no recovery'
mapfile -t family < <(pgrep -P "$server")
end_process KILL "$server"
fails 1 'Input/output error' "the checkpoint of a dead server's orphan is refused" \
    dd if="$data/global/pg_control" of="$orphans/global/pg_control" bs=8k conv=notrunc
end_process KILL "${family[@]}"
wait_for 60 is_over && rm "$orphans/$pipe"
has_all orphans '... and nothing is lost' '20000|40000'

mount_with redo-skip-page:1:fail
fails 1 "differs from Postgres" 'a wrong recovery prevents a promotion' pagefs branch promote half
mount_with redo-indexed:1:fail
fails 1 'remove pagefs.lazy' "... and so does a check that can't run" pagefs branch promote half

mount_with ''
copy drained
ok 'a copy catches up by itself' wait_for 120 is_over
stop drained --mode immediate
has_all drained '... and has stored all'

for fault in redo-{{indexed,claimed,store,drained}:1,skeleton:3,control:{1,2,3,4}}{,:fail}; do
    mount_with "$fault"
    name=${fault//:/-}
    quietly pagefs branch create "$name" --from standby
    run pagefs pg start "$name" --port "$port" --set pagefs.lazy_redo=always \
        --set restart_after_crash=off
    start_output=$out$err
    if [[ $fault =~ store|drained ]]; then # these may come after the start
        like "$(try_sums)" '^(20000.40000|failed)$' "$fault: no wrong row"
    else
        outputs "$fault: the start falls back" '20000|40000' try_sums || diag "$start_output"
    fi
    run pagefs pg stop "$name"
    wait_for 120 is_over || bail 'it never ends'
    has_all "$name" '... and nothing is lost' '20000|40000'
done

mount_with redo-drain:1:fail
if test "$VOLUME" = local; then
    # A fast shutdown that meets Postgres' restart after a crash may never end.
    copy full main --set restart_after_crash=off
    run dd if=/dev/zero of="$T/disk/filler" bs=1M
    like "$(try_sums)" '^(20100.40000|failed)$' 'a full disk: no wrong row'
    run pagefs pg stop full
    ok '... the server can be stopped' wait_for 60 gone "$server"
    rm "$T/disk/filler" && wait_for 120 is_over || bail 'it never ends'
    has_all full '... and nothing is lost'
fi
mount_with ''

pg_start "$data" "$port" max_prepared_transactions=1
sql "$port" "begin; update b set n = 3; prepare transaction 'open'"
fails 3 'prepared transaction' 'an open prepared transaction is left to Postgres' \
    pagefs pg check-redo main
pg_stop "$data" immediate
tells 0 'checking the lazy recovery' 'a promotion is checked' pagefs branch promote half
done_testing
