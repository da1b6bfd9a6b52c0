#!/bin/bash
# tier: full
# postgres: each version
# `pg tune --workload`, and the volume's setting direct_io, which changes under a running mount.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_postgres
need jq python3 fincore

V=$T/v M=$T/m B=$T/m/branches port=$(free_port)
export PAGEFS_VOLUME=$V
direct_io() { quietly pagefs settings "direct_io=$1"; }
reads() { json_of '.requests.read // 0' pagefs status; }

# kind_of FILE: whether reading it again is a request
kind_of() {
    local before after file
    exec {file}<"$1"
    before=$(reads)
    python3 -c 'import os; [os.pread(0, 1, 0) for _ in range(500)]' <&"$file"
    after=$(reads)
    exec {file}<&-
    if ((after - before < 500)); then echo cached; else echo direct; fi
}
becomes() { test "$(kind_of "$2")" = "$1"; } # the kernel reports a close a little later

mkvol "$V" && mount_vol "$V" "$M" -o supervise && echo old | tee "$B"/main/{f,held} >/dev/null &&
    mkdir "$B/copy" || bail 'no mount'

# ---- the setting ---------------------------------------------------------------------------------

exec {held}<"$B/main/held"
outputs 'files are cached by default' cached kind_of "$B/main/f"
direct_io yes
ok 'direct_io needs no new mount' wait_for 20 becomes direct "$B/main/f"
outputs '... leaves copies alone' cached kind_of "$B/copy/f"
outputs '... and a file that is open' cached kind_of "$B/main/held"

exec {direct}<"$B/main/f"
quietly pagefs restart "$M"
outputs 'after a restart of the mount, that file is still cached' cached kind_of "$B/main/held"
direct_io no
outputs '... and an open direct one stays direct' direct kind_of "$B/main/f"

# Some kernels keep such a page beyond a direct write.
python3 -c 'import os; os.posix_fadvise(0, 0, 0, os.POSIX_FADV_WILLNEED)' <&"$direct"
exec {direct}<&- {held}<&-
pages() { fincore -nro PAGES "$1"; }
quietly pagefs restart "$M"
outputs 'what the kernel has read ahead of a direct file is dropped' 0 pages "$B/main/f"
ok '... and it is cached again' wait_for 20 becomes cached "$B/main/f"
stays() { cat "$1" && test "$(pages "$1")" = 1; }
echo new >"$B/main/g"
ok 'other pages still last from one open to the next' wait_for 20 stays "$B/main/g"

# ---- pg tune -------------------------------------------------------------------------------------

start() {
    quietly pagefs pg start main -p "$port" "$@" && adopt "$(head -n1 "$B/main/pg/postmaster.pid")"
}
restart() { quietly pagefs pg stop main && start "$@"; }
settings() {
    sql "$port" "select current_setting('shared_buffers'), current_setting('wal_sync_method')"
}
table() { echo "$B/main/pg/$(sql "$port" "select pg_relation_filepath('pgbench_accounts')")"; }
tune() { pagefs pg tune --apply --memory 400M --workload "$@"; }

pg_init "$B/main/pg" -N && start --set shared_buffers=20MB && mkdir "$B/other" &&
    quietly "$PGBIN/pgbench" -p "$port" -qi || bail 'no server'
fails 2 'transactions or scans' 'an unknown workload' tune oltp
fails 2 'at least 256M' 'a size without a unit' pagefs pg tune --workload scans --memory 16
fails 1 'more than the' 'too much memory' pagefs pg tune --workload scans --memory 900T
fails 1 'default branch' 'a copy' tune transactions other
tells 1 "Can't set direct_io: it is slower without" 'buffers that are fixed' tune transactions
outputs '... keep the cache' false json_of .direct_io pagefs settings
quietly pagefs pg stop main
tells 1 'last had fewer' '... also while the server is stopped' tune transactions
pg_start "$B/main/pg" "$port" 'fsync=on -B 2000' && pg_stop "$B/main/pg"
tells 1 'last had fewer' '... or had them by -B' tune transactions
fails 1 'give --memory' "a stopped server's memory isn't guessed" pagefs pg tune --workload scans
start --set shared_buffers=22016
ok 'the advised size counts in any unit' tune transactions
direct_io no

configure() { echo "$1" >"$B/main/pg/postgresql.auto.conf"; }
# with_kernel MODE LINE…: tune with this vm.overcommit_memory, and these lines in /proc/meminfo.
with_kernel() {
    echo "$1" >"$T/mode" && printf '%s\n' "${@:2}" >"$T/meminfo"
    unshare -m sh -c "mount --bind $T/mode /proc/sys/vm/overcommit_memory &&
        mount --bind $T/meminfo /proc/meminfo &&
        pagefs pg tune --apply --memory 400M --workload transactions"
}
configure '' && restart
tells 1 'huge pages' "buffers don't outgrow reserved huge pages" with_kernel 0 'HugePages_Total: 75'
configure ''
tells 1 overcommit_ratio '... nor what the kernel will commit' \
    with_kernel 2 'CommitLimit: 900000 kB' 'Committed_AS: 880000 kB'
configure shared_memory_type=sysv
tells 1 shmmax '... nor the limits of System V' tune transactions
configure '' && as_postgres prlimit --as=1000000000 -p "$(head -n1 "$B/main/pg/postmaster.pid")"
tells 1 'ulimit -v' "... nor the server's address space" tune transactions --memory 2G

configure '' && restart
tells 0 'repeated scans' 'tuning for transactions names its price' tune transactions
restart
outputs '... and the next server has the settings' '172MB|open_datasync' settings
outputs '... and direct files' direct kind_of "$(table)"
outputs '... with nothing left to advise' '[]' json_of '[.settings[].advised // empty]' \
    pagefs pg tune --workload transactions --memory 400M
quietly pagefs pg tune --apply
outputs 'tuning without a workload leaves that alone' true json_of .direct_io pagefs settings

restart --set shared_buffers=1MB
spawn "$PGBIN/pgbench" -p "$port" -n -c 3 -C -t 150
clients=$!
while alive "$clients"; do
    for value in no yes; do direct_io $value && quietly pagefs restart "$M"; done
done
ok 'TPC-B runs while the setting changes and the mount restarts' wait "$clients"
outputs '... and its books balance' '450|t' sql "$port" 'select count(*),
    sum(delta) = (select sum(abalance) from pgbench_accounts) from pgbench_history'

quietly pagefs pg stop main && quietly tune scans && start
outputs 'a stopped server is tuned for scans' '100MB|fdatasync' settings
outputs '... with cached files' cached kind_of "$(table)"
quietly pagefs pg stop main
umount_vol "$M"
done_testing
