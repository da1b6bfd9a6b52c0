#!/bin/bash
# tier: full
# Reading a volume doesn't make it rewrite layers that a backup has: neither in a directory, nor in
# a store, whose writer learns of a backup that another process has made.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need python3
m=$T/m
options=branch=main,cache=direct,block_cache=1M,flush_journal=1M,memtable=1M

# Changes a few bytes in each page, and writes a log that brings a flush.
update() {
    python3 -c '
import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY)
for at in range(64, os.fstat(fd).st_size, 8192):
    os.pwrite(fd, os.urandom(16), at)' "$m/table" &&
        dd if=/dev/urandom of="$m/log" bs=64k count=20 conv=fsync status=none
}
# read_until COMMAND…
read_until() { dd if="$m/table" of=/dev/null bs=8k status=none && "$@"; }
is_spared() { grep -q "a backup has aren't merged" "$T/log"; }
has_merged() { test ! -e "$base"; }
# start VOLUME MORE-OPTIONS
start() {
    mount.pagefs -f "$1" "$m" -o "$options$2" </dev/null >"$T/log" 2>&1 &
    daemon=$!
    adopt "$daemon"
    wait_for 60 mountpoint -q "$m"
}

mkdir "$m" "$T/store"
for volume in "$T/v" "file://$T/store"; do
    dir=$T/v more='' receipts=$T/v
    if test "$volume" != "$dir"; then
        dir=$T/local more=,local=$T/local,cache_dir=$T/cache receipts=$T/store/.generations
    fi
    mkdir "$dir.backup"
    mkvol "$volume" && start "$volume" "$more" || bail "no mount: $(<"$T/log")"
    head -c 8M /dev/urandom >"$m/table"
    quietly pagefs gc -V "$m" && quietly pagefs umount "$m" && wait_for 60 ended "$daemon" &&
        quietly pagefs backup create "$volume" "file://$dir.backup" || bail 'no backup'
    base=$(echo "$dir"/branches/1/layers/*.delta)
    start "$volume" "$more" && update || bail 'no second mount'
    ok "$volume: a merge for reads spares what the backup has" wait_for 30 read_until is_spared
    ok '... whose layer stays' test -e "$base"
    rm "$receipts"/sent-*
    ok '... until the receipt is gone' wait_for 30 read_until has_merged
    quietly pagefs umount "$m" && wait_for 60 ended "$daemon"
done
done_testing
