#!/bin/bash
# tier: full
# The disk of a mount fails. Monitoring says so, and umount never claims that everything is saved.
# A failed cache disk costs only speed.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/dead_disk.sh"
need pagefs-safekeeper pagefs-pageserver
new_disk plain local late cache served
mkdir "$T/store" "$T/m"
m=$T/m

# mount_bucket VOLUME LOCAL [OPTION,…]: sets $daemon.
mount_bucket() {
    quietly mount.pagefs "$store/$1" "$m" -o "branch=main,local=$T/$2,log=$T/$1.log${3:+,$3}" ||
        bail 'no mount'
    daemon=$(daemon_pid "$T/$2")
    adopt "$daemon"
}

# ---- a volume in a directory ---------------------------------------------------------------------

metrics=127.0.0.1:$(free_port)
mkvol "$T/plain/v" && quietly mount.pagefs "$T/plain/v" "$m" -o "branch=main,metrics=$metrics" ||
    bail 'no mount'
daemon=$(daemon_pid "$T/plain/v")
adopt "$daemon"
echo unsynced >"$m/file"
fail_disk plain
ok '/health fails, although nothing is written' wait_for 60 is_unhealthy "$metrics"
ok '... and a metric says why' wait_for 60 reports_disk "$metrics"
fails 1 'Input/output error' "status doesn't take the volume for unmounted" pagefs status "$m"
fails 16 'not all that was written is saved.*keep the disk' 'umount fails' pagefs umount "$m"
ok '... and the process ends' wait_for 60 ended "$daemon"

# ---- a volume in a bucket ------------------------------------------------------------------------

for name in early late cached; do
    mkdir "$T/store/$name" && mkvol "$store/$name" || bail 'no volume'
done
mount_bucket early local/dir journal_upload_interval=1h,max_upload_lag=never
commit "$m/orders" paid
fail_disk local
fails 16 'not all that was written is saved.*keep the disk' \
    "umount fails if a commit isn't uploaded" pagefs umount "$m"
ok '... and the process ends' wait_for 60 ended "$daemon"

mount_bucket late late/dir journal_upload_interval=1h,max_upload_lag=never
commit "$m/orders" paid
mkdir "$T/bound" && mount --bind "$m" "$T/bound" || bail 'no bind mount'
fail_disk late
fails 16 'unknown whether all that was written is saved' \
    'it also fails if the mount stays in use elsewhere' pagefs umount "$m"
fails 16 'not all that was written is saved' '... and so does the last umount' \
    pagefs umount "$T/bound"

# ---- a cache -------------------------------------------------------------------------------------

head -c 4M /dev/urandom >"$T/table"
mount_bucket cached first flush_journal=1
cp "$T/table" "$m" && quietly pagefs umount "$m" || bail 'not written'
mount_bucket cached second "cache=direct,block_cache=1,nowarm,cache_dir=$T/cache/dir"
cmp "$T/table" "$m/table" || bail 'not read'
fail_disk cache
ok 'without its cache disk, a mount still reads' cmp "$T/table" "$m/table"
says "the cache .* can't be" '... its log names the cache' cat "$T/cached.log"
ok '... and it saves everything' eval "commit '$m/orders' paid && pagefs umount '$m'"
mount_bucket cached third "cache_dir=$T/cache/dir"
ok 'a new mount does without the cache' cmp "$T/table" "$m/table"
quietly pagefs umount "$m"

# ---- a served mount ------------------------------------------------------------------------------

served_plain_up || bail 'no pageserver'
quietly mount.pagefs "pagefs://$ps_address" "$m" \
    -o "branch=main,local=$T/served/dir,log=$T/served.log,metrics=$metrics" || bail 'no mount'
daemon=$(served=("$T"/served/dir*/lock) && daemon_pid "${served[0]%/lock}")
adopt "$daemon"
commit "$m/orders" paid
fail_disk served
ok "a served mount's /health fails" wait_for 60 is_unhealthy "$metrics"
fails 1 'Input/output error' '... and so do commits' commit "$m/more" paid
fails 16 'keep the disk' '... and umount' pagefs umount "$m"
elsewhere next branch=main || bail 'no second mount'
outputs 'another machine has what was committed' paid cat "$T/next/orders"
ok '... and can write' commit "$T/next/more" paid
umount_vol "$T/next"

done_testing
