#!/bin/bash
# tier: full
# A mount in which many branches and snapshots are used: each costs it little memory and no
# thread, and none wakes it while they are idle.
. "$(dirname "$0")/../../lib.sh"
need_mounts

N=100
V=$T/vol M=$T/mnt
ok 'a volume is made' mkvol "$V"
ok 'all of it is mounted' mount_vol "$V" "$M" -o nouring # which has threads for each CPU
daemon=$(daemon_pid "$V")

rss_kib() { awk '/^RssAnon/ { print $2 }' "/proc/$daemon/status"; }
# grown_less MIB: than that since `before`.
grown_less() {
    local grown=$(($(rss_kib) - before))
    echo "$before KiB before, $grown KiB more now"
    test "$grown" -lt $(($1 * 1024))
}

write_to_all() {
    local i
    for ((i = 0; i < N; i++)); do
        mkdir "$M/branches/b$i" && echo "$i" >"$M/branches/b$i/file" || return
    done
}
look_at_all() {
    local i
    for ((i = 0; i < N; i++)); do
        mkdir "$M/snapshots/s$i" && echo "$i" >"$M/branches/main/file" || return
    done
    test "$(find "$M/snapshots" -name file | wc -l)" = "$N"
}
open_all() {
    local i fd
    for ((i = 0; i < N; i++)); do
        exec {fd}>>"$M/branches/b$i/file" || return
        fds+=("$fd")
    done
}
close_all() { for fd in "${fds[@]}"; do exec {fd}>&-; done; }
# Load only delays the moment from which this holds.
sleeps() {
    local before
    before=$(grep ^voluntary "/proc/$daemon"/task/*/status)
    sleep 2.5
    test "$(grep ^voluntary "/proc/$daemon"/task/*/status)" = "$before"
}

echo main >"$M/branches/main/file"
before=$(rss_kib)
ok 'branches are made and written to' write_to_all
ok 'they take little memory' grown_less 32
ok '... and little of the disk' test "$(du -sm "$V" | cut -f1)" -lt 150
fds=()
ok 'each has an open file' open_all
threads=$(cat "/proc/$daemon"/task/*/comm)
ok 'they share some threads' test "$(wc -l <<<"$threads")" -le 40 || diag "$threads"
is "$(grep -cxF "$(<"/proc/$daemon/comm")" <<<"$threads")" 1 '... which have names of their own'
ok 'while they are idle, no thread wakes up' wait_for 120 sleeps
close_all
ok 'snapshots are made and looked at' look_at_all
ok 'they take little, too' grown_less 48
is "$(cat "$M"/branches/b*/file | sort -n | tail -n1)" $((N - 1)) 'all is there'
ok 'it is unmounted' umount_vol "$M"
ok 'the volume is in order' pagefs check "$V"
done_testing
