#!/bin/bash
# tier: full
# Requests that wait for a copy's pages hold nothing that production needs, and all get an answer.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq
need python3
has_lazy_redo || skip_all 'lazy redo is for Postgres 14 to 19'
m=$T/m port=$(free_port) copy_port=$(free_port) readers=200
data=$m/branches/main/data
export PAGEFS_VOLUME=$m PAGEFS_FAILPOINT=redo-drain:1:fail
mkvol "$T/v" && mount_vol "$T/v" "$m" -o threads=16 && pg_init "$data" -N --wal-segsize=1 &&
    pg_start "$data" "$port" autovacuum=off || bail 'no cluster'
sql "$port" "create table t as select i, 0 n, repeat('x', 1500) from generate_series(1, 2500) i"
sql "$port" checkpoint && sql "$port" 'update t set n = 1'
table=$(sql "$port" "select pg_relation_filepath('t')")
head -c 4M /dev/urandom >"$m/branches/main/cold"
quietly pagefs snapshot create busy

has() { pagefs status -j | jq -e "$1" >/dev/null; }
# stall NAME: a copy whose worker stands still, and for which all the readers wait. They read
# through the kernel's cache, and count the pages that lack the update, or the errors.
stall() {
    quietly pagefs branch create "$1" --from busy &&
        quietly pagefs pg start "$1" --port "$copy_port" --set pagefs.lazy_redo=require ||
        bail "no $1"
    server=$(head -n1 "$m/branches/$1/data/postmaster.pid") && adopt "$server"
    worker=$(pgrep -n --ns "$server" --nslist mnt -x pagefs-redo) && adopt "$worker"
    sql "$copy_port" 'select from t where false'
    kill -STOP "$worker" && wait_for 60 stands_still "$worker"
    spawn python3 -c '
import collections, concurrent.futures, os, struct, sys
def read(block):
    try:
        page = os.pread(fd, 8192, 2 * 8192 * block)
    except OSError:
        return "failed"
    row = struct.unpack_from("I", page, 24)[0] & 0x7FFF
    return "new" if struct.unpack_from("I", page, row + 4)[0] else "old"
fd, n = os.open(sys.argv[1], os.O_RDONLY), int(sys.argv[2])
os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_RANDOM)
print(dict(collections.Counter(concurrent.futures.ThreadPoolExecutor(n).map(read, range(n)))))
' "$m/branches/$1/data/$table" "$readers"
    reader=$!
    ok "$1: $readers reads wait" wait_for 60 has ".redo.waiting_requests >= $readers"
}
readers_got() { wait_for 60 ended "$reader" && cat "$T/spawn.$reader.log"; }

stall slow
# Otherwise Postgres would write zeros up to each block that it redoes, into memory.
is "$(stat -c %s "/proc/$worker"/cwd/base/1/[0-9]* | sort -u)" $((1 << 30)) \
    "... the redo process's files have their full size from the start"
ok '... while production commits' timeout 60 "$PGBIN/psql" -p "$port" -Xqc 'create table u ()'
dd if="$m/branches/main/cold" iflag=nocache count=0 status=none
ok '... and reads ahead' timeout 60 cmp -s "$m/branches/main/cold" "$m/snapshots/busy/cold"
kill -CONT "$worker"
outputs '... until the worker goes on' "{'new': $readers}" readers_got
outputs '... and so does the server' 2500 sql "$copy_port" 'select sum(n) from t'
ok '... and none waits any more' wait_for 60 has '.redo.waiting_requests == 0'
quietly pagefs pg stop slow --mode immediate
pg_stop "$data" immediate

umount_vol "$m" && mount_vol "$T/v" "$m" -o threads=16 || bail 'no mount' # without shared versions
stall ended
mount_pid=$(pagefs status -j | jq .pid)
kill "$mount_pid"
ok "... which don't keep the mount from ending" wait_for 60 ended "$mount_pid"
outputs '... and get no old page' "{'failed': $readers}" readers_got
kill -CONT "$worker"
wait_for 60 gone "$server"

mount_vol "$T/v" "$m" -o threads=16,supervise || bail 'no mount'
stall crashed
end_process KILL "$(pagefs status -j | jq .pid)"
outputs "... and fail when the mount's process is replaced" "{'failed': $readers}" readers_got
kill -CONT "$worker"
ok '... and the server ends' wait_for 60 gone "$server"
done_testing
