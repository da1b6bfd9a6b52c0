#!/bin/bash
# tier: full
# sanitizers: yes
# Unmounting, a signal and `pagefs sync` wait while an upload makes progress, and fail if something
# stays unsent. At boot, a mount waits for its store.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
bucket_up
m=$T/m

# ---- a slow link ---------------------------------------------------------------------------------

# After data that compresses well, a piece is so long that it takes longer than the timeout.
new_volume slow
on a "$m" -o branch=main,store_max_send=1M,store_timeout=3s,journal_upload_interval=1h ||
    bail 'no mount'
{ yes | head -c 15M; head -c 18M /dev/urandom; } >"$T/table"
cp "$T/table" "$m/table"
pagefs umount "$m" 2>"$T/umount" &
unmounting=$!
wait_for 60 grep -q unsent_bytes "$T/a/lock"
ok 'the next machine waits for a slow upload' on b "$T/b.m" -o branch=main
ok '... and so does umount' wait "$unmounting"
like "$(<"$T/umount")" 'still being sent, 1. s, [0-9.]+ MiB left' '... which shows its progress'
ok '... as does the log' grep -q 'still uploading, .* MiB left' "$T/a.log"
ok '... nothing is missing' cmp "$T/table" "$T/b.m/table"
umount_vol "$T/b.m"

options=branch=main,store_max_send=1M,journal_upload_interval=1h
on a "$m" -o "$options" && noise "$m/more" 16 || bail 'no mount'
umount -l "$m"
ok 'the same machine waits for its upload, too' on a "$m" -o "$options"
umount_vol "$m"
says 'this directory has no writes' "status doesn't vouch for another local directory" \
    pagefs status "$s"

# ---- sync ----------------------------------------------------------------------------------------

new_volume sync
options=branch=main,store_timeout=3s,journal_upload_interval=1h
on a "$m" -o "$options" || bail 'no mount'
echo 'never synced' >"$m/orders"
says "Uploaded to $s" 'sync' pagefs sync "$m"
outputs '... has uploaded even that' 'never synced' in_bucket main/orders
quietly pagefs branch create -V "$m" unopened
ok '... of a branch that was never opened' pagefs sync -V "$m" -b unopened
outputs '... which the bucket has now' 'never synced' in_bucket unopened/orders
fails 1 "no branch 'mian'" '... not of one that is misspelt' pagefs sync "$m" -b mian
mkvol "$T/plain"
fails 1 'nothing is uploaded' '... nor of a volume in a directory' pagefs sync "$T/plain"

# ---- a store that takes nothing ------------------------------------------------------------------

for harm in 'hang 1 PUT' 'cut-request 1 PUT'; do
    echo "$harm" >"$T/harm"
    echo "$harm" >"$m/orders"
    fails 1 'not everything is uploaded' "$harm: sync fails" timeout 25 pagefs sync "$m"
    fails 16 "couldn't be uploaded.*stay in $T/a.*pagefs sync $T/a" '... and umount' \
        timeout 25 pagefs umount "$m"
    rm "$T/harm"
    ok '... its advice works' pagefs sync "$T/a"
    outputs '... and uploads the rest' "$harm" in_bucket main/orders
    on a "$m" -o "$options" || bail 'no mount'
done

mkdir "$T/bound" && mount --bind "$m" "$T/bound" && echo bound >"$m/orders"
ok 'one of two bind mounts is unmounted' pagefs umount "$T/bound"
outputs '... which waits for the upload' bound in_bucket main/orders

echo 'in use' >"$m/orders"
unshare -m --propagation private sh -c ": >$T/holds; exec sleep 600" &
holder=$!
adopt "$holder"
wait_for 60 test -e "$T/holds"
tells 0 'still in use' 'another namespace keeps the mount' pagefs umount "$m"
outputs '... but umount has waited for the upload' 'in use' in_bucket main/orders
end_process TERM "$holder"
wait_for 60 ended "${daemon_of[$m]}"

on a "$m" -o "$options" || bail 'no mount'
kill9_daemon "$T/a"
fails 16 'process had died' 'unmounting a dead mount is no success' pagefs umount "$m"

# by_signal HARM OPTION: the exit status of a mount that gets SIGTERM after a commit.
by_signal() {
    mount.pagefs -f "$s" "$m" -o "$options,local=$T/a,cache_dir=$T/cache,$2" &
    local id=$!
    adopt "$id"
    wait_for 60 test -e "$m/orders"
    echo "$2" >"$m/orders"
    echo "$1" >"$T/harm"
    kill "$id"
    wait "$id"
}
for option in nosupervise supervise; do
    fails 2 "couldn't be uploaded" "$option: SIGTERM without a store" by_signal '503 1' "$option"
    rm "$T/harm"
    ok '... and with one' by_signal '' "$option"
    outputs '... which has everything' "$option" in_bucket main/orders
done

# ---- an offline mount of an old copy of the directory --------------------------------------------

cp -a "$T/a" "$T/old"
on a "$m" -o "$options" && echo newer >"$m/orders" && umount_vol "$m"
on a "$m" -o "$options" && lose a "$m"
mv "$T/old" "$T/a"
echo 'refuse 1' >"$T/harm"
on a "$m" -o "$options,offline" && echo offline >"$m/orders"
fails 16 "couldn't be uploaded" 'an offline mount ends with an error' pagefs umount "$m"
rm "$T/harm"
on a "$m" -o "$options" || bail 'no mount'
outputs '... the bucket has gone on without it' newer cat "$m/orders"
quietly pagefs branch rescue -V "$m" "$T"/a/unsent/*
outputs '... but what it wrote is kept' offline cat "$m"/.pagefs/branches/unsent-main-*/orders
umount_vol "$m"

# ---- a store that is away at boot ----------------------------------------------------------------

echo 'refuse 1' >"$T/harm"
prints 1 attempts 'without a store, a mount fails' on a "$m" -o store_timeout=1s
has_retried() { test "$(grep -c "can't continue yet" "$T/a.log")" -ge 2; }
{ wait_for 60 has_retried && rm "$T/harm"; } &
ok '... but with _netdev it waits' on a "$m" -o store_timeout=1s,_netdev
umount_vol "$m"
s=s3://plain/nothing prints 1 mkfs.pagefs '... though not for a volume to be made' \
    on b "$m" -o _netdev

# ---- systemd allows the time ---------------------------------------------------------------------

need systemd-escape
cat >"$T/fstab" <<'END'
s3://bucket/a /srv/my\040db pagefs branch=main,_netdev,nofail 0 0
s3://bucket/b /srv/limited pagefs _netdev,x-systemd.mount-timeout=5min 0 0
/srv/volume /srv/local pagefs nofail 0 0
server:/home /home nfs _netdev 0 0
END
generated() {
    SYSTEMD_FSTAB=$T/fstab sh "$top/packaging/pagefs-generator" "$T/units" &&
        env -C "$T/units" grep -r Sec=
}
outputs 'only units that need it lose their time limit' \
    'srv-my\x20db.mount.d/10-pagefs.conf:TimeoutSec=infinity' generated
echo 's3://bucket/c /srv/needed pagefs _netdev 0 0' >"$T/fstab"
says 'remote-fs.target.d.*JobTimeoutSec' '... and logins never wait for ever' generated
done_testing
