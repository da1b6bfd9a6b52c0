#!/bin/bash
# tier: full
# sanitizers: yes
# A volume in a bucket on a small disk: writers wait for uploads instead of getting ENOSPC, copies
# leave room to production, and a waiting writer holds up nobody else.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
bucket_up
m=$T/m disk=$T/disk
copy=$m/.pagefs/branches/copy
small_disk 340
head -c 250M /dev/urandom >"$T/data"

# fresh NAME [OPTIONS]: mounts a new volume, with its local directory on the small disk.
fresh() {
    new_volume "$1"
    rm -rf "${disk:?}"/*
    on disk/a "$m" -o "branch=main,flush_journal=16${2:+,$2}" || bail 'no mount'
}
# load FILE: copies the data there in the background, as $writer.
load() {
    dd if="$T/data" of="$1" bs=1M conv=fsync status=none 2>"$T/load.err" &
    writer=$!
    adopt "$writer"
}
has_no_problem() { ! pagefs status "$m" | grep -q 'PROBLEM .*disk is full'; }
is_in_bucket() { in_bucket "$1" | cmp - "$T/data"; }

# ---- production waits for its own upload ---------------------------------------------------------

metrics=127.0.0.1:$(free_port)
fresh own "supervise,metrics=$metrics,cache_size=1G"
commit "$m/orders" 1 && commit "$m/old" 1
mkdir "$copy" && commit "$copy/orders" 2
quietly pagefs sync "$m"
store_goes_away
load "$m/table"
ok 'a writer that fills the disk waits, and the status says so' wait_for 60 writers_wait "$m"
says '503$' '... and so does monitoring' curl -sw '%{http_code}' "$metrics/health"
says '^1$' '... files can be read' timeout 20 dd if="$m/orders" iflag=direct bs=4k status=none
says 'table' '... and listed' timeout 20 ls -l "$m"
ok '... created' timeout 20 touch "$m/new"
ok '... and removed' timeout 20 rm "$m/old"
ok '... a branch can be deleted' timeout 20 pagefs branch delete -V "$m" copy
store_returns
ok 'with the store, the writer goes on' wait "$writer"
ok '... and the problem ends' wait_for 30 has_no_problem
quietly pagefs sync "$m"
ok '... the bucket has all of it' is_in_bucket main/table

store_goes_away
load "$m/second"
wait_for 60 writers_wait "$m"
end_process KILL "$(json_of .pid pagefs status "$m")"
store_returns
ok "a waiting writer outlives the mount's process" wait "$writer"
ok '... with its data' cmp "$m/second" "$T/data"

store_goes_away
load "$m/third"
wait_for 60 writers_wait "$m"
kill "$writer"
ok 'a waiting writer can be killed' wait_for 20 ended "$writer"
store_returns
ok '... and the volume unmounted' pagefs umount "$m"

# ---- a copy leaves room to production ------------------------------------------------------------

fresh copies idle=1,max_upload_lag=never
commit "$m/orders" 1
quietly pagefs snapshot create -V "$m" good
mkdir "$copy"
quietly pagefs sync "$m"
store_goes_away
load "$copy/table"
ok 'without the store, a copy waits' wait_for 60 writers_wait "$m"
ok '... but production can be restored' timeout 30 pagefs branch restore -V "$m" main --to good
ok '... and commits' timeout 20 dd if="$T/data" of="$m/table" bs=1M count=2 conv=fsync
ok '... the copy has no error meanwhile' test ! -s "$T/load.err"
store_returns
ok '... and goes on with the store' wait "$writer"
ok '... with its data' cmp "$copy/table" "$T/data"
umount_vol "$m"

fresh threads threads=4,max_upload_lag=never
mkdir "$copy"
quietly pagefs sync "$m"
store_goes_away
writers=()
for i in 1 2 3 4; do
    # dd writes a message in several pieces, which would mix with the others' in a shared file.
    LC_ALL=C dd if="$T/data" of="$copy/$i" bs=1M status=none 2>"$T/writer-$i.err" &
    writers+=($!)
    adopt $!
done
two_are_refused() { test "$(grep -l 'No space left' "$T"/writer-?.err | wc -l)" = 2; }
ok 'only half of the threads wait for copies' wait_for 60 two_are_refused
ok '... the others serve production' timeout 20 dd if="$T/data" of="$m/table" count=1 conv=fsync
end_process KILL "${writers[@]}"
store_returns
lose disk/a "$m"

# ---- what no upload can free ---------------------------------------------------------------------

fresh closed cache_size=1G
mkdir "$copy" && noise "$copy/table" 48
quietly pagefs sync "$m"
layer_mib() { du -sm "$disk/a/branches/2/layers" | cut -f1; }
umount_vol "$m"
on disk/a "$m" -o branch=main,flush_journal=16,cache_size=1G || bail 'no mount'
ok 'a branch that nobody uses has layers here' test "$(layer_mib)" -ge 32
cat /dev/zero >"$disk/foreign" 2>/dev/null
ok '... which make room for a writer' timeout 120 dd if="$T/data" of="$m/table" bs=1M count=48
ok '... by leaving the disk' test "$(layer_mib)" -lt 32
fills_up() {
    cat /dev/zero >>"$disk/foreign"
    LC_ALL=C timeout 60 dd if="$T/data" of="$m/table" bs=1M count=4 2>"$T/load.err"
    grep 'No space left' "$T/load.err"
}
ok 'if other programs have taken all the space, a write fails' wait_for 120 fills_up
ok '... but a name can be made, so that no directory stays locked' timeout 20 mkdir "$m/directory"
rm "$disk/foreign"

store_goes_away
load "$m/table"
wait_for 60 writers_wait "$m"
cd / && kill "${daemon_of[$m]}"
ok 'a signal to the mount ends the wait' wait_for 30 ended "$writer"
store_returns
ok '... and the mount' wait_for 120 ended "${daemon_of[$m]}"
done_testing
