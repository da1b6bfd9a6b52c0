#!/bin/bash
# pagefs move between directories and buckets: what arrives, what is refused, and interruptions.
# tier: full
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
bucket_up

m=$T/m v=$T/volume s=s3://plain/moved
mount_of() { findmnt -no SOURCE "$m"; }
mount_at() { mount.pagefs "$1" "$m" -o "branch=main,log=$T/log,cache_dir=$T/cache${2:+,$2}"; }
# The oracle: the same writes, on the test's own disk.
write() { # FILE MiB
    noise "$T/expected/$1" "$2" && cp "$T/expected/$1" "$m/" && sync "$m/$1"
}
is_whole() { diff -r "$T/expected" "$m"; }
moves() { pagefs move -j "$@" >"$T/moved.json"; }
result() { jq -e "$1" "$T/moved.json"; }

mkdir "$m" "$T/expected"
mkvol "$v" && mount_at "$v" noatime,noallow_other && echo past >"$m/note" &&
    quietly pagefs snapshot create early -V "$m" && quietly pagefs branch create side -V "$m" &&
    echo aside >"$m/.pagefs/branches/side/note" && rm "$m/note" && write table 24 &&
    quietly pagefs gc -V "$m" && write recent 1 || bail 'no volume'
has_history() {
    test "$(cat "$m"/.pagefs/{snapshots/early,branches/side}/note | xargs)" = 'past aside'
}

# ---- there and back ------------------------------------------------------------------------------

ok 'a mounted directory moves to a bucket' moves "$m" "$s"
outputs '... which is mounted in its place' "$s" mount_of
ok '... with the same files' is_whole
ok '... and its branches and snapshots' has_history
ok '... copied before the pause' result '.bytes_copied > 25e6 and .pause_bytes < 1e6'
json '.options | [test("noatime"), test("noallow_other")]' '[true,true]' \
    '... and the same options' pagefs status -j "$m"
json '.branches[0].role' original '... as the original' pagefs branch list -j -V "$m"
says 'already' 'a repetition has nothing to do' pagefs move "$m" "$s"
says 'already' '... by the old name either' pagefs move "$v" "$s"
write later 2

mkdir "$T/old"
fails 32 "was moved to $s" 'the source refuses a writable mount' mount.pagefs "$v" "$T/old"
fails 1 "was moved to $s" '... and changes' pagefs branch create late -V "$v"
fails 1 "was moved to $s" '... and another move' pagefs move "$v" s3://plain/second
fails 1 "was moved to $s.*back that up" '... and a forgotten backup job' \
    pagefs backup create "$v" s3://plain/forgotten
outputs '... but can be read' past pagefs cat -V "$v" early:note

ok 'it moves back to its old directory' moves "$m" "$v"
outputs '... which is mounted again' "$v" mount_of
ok '... with what was written since' is_whole
ok '... and without fetching the layers that were there' result '.bytes_copied < 12e6'
fails 32 "was moved to $v" 'the bucket is retired in turn' mount.pagefs "$s" "$T/old"
fails 32 "was moved to $v" '... also for a takeover' pagefs takeover --ignore loss "$s" "$T/old"
write again 1
ok 'it returns to the retired bucket' moves "$m" "$s"
ok '... without sending those layers' result '.bytes_copied < 12e6'
ok '... whole' is_whole
ok 'it moves from bucket to bucket' moves "$m" s3://plain/other
ok '... whole' eval 'is_whole && has_history'
ok 'it moves to a new directory' moves "$m" "$T/new"
ok '... whole' eval 'is_whole && has_history'
quietly pagefs umount "$m"
ok '... and consistent' pagefs check "$T/new"

# ---- refusals ------------------------------------------------------------------------------------

v=$T/new
mount_at "$v" && quietly mkfs.pagefs s3://plain/taken &&
    quietly pagefs backup create "$v" s3://plain/backup || bail 'no other volumes'
fails 1 'holds a volume or a backup' 'another volume is no destination' \
    pagefs move "$m" s3://plain/taken
fails 1 'holds a volume or a backup' 'nor is its own backup' pagefs move "$m" s3://plain/backup
fails 2 'is a backup.*backup restore' 'a backup is no source' pagefs move s3://plain/backup "$T/x"
fails 2 'must be a store' 'two directories are refused' pagefs move "$m" "$T/y"
fails 2 'unknown option lokal' 'so is a wrong mount option, before any copy' \
    pagefs move "$m" s3://plain/unused --mount-options lokal=/x
fails 1 "safekeeper 127.0.0.1:.* doesn't answer" "and a safekeeper that isn't there" \
    pagefs move "$m" s3://plain/unused --mount-options "safekeepers=127.0.0.1:$(free_port)"
fails 1 'working directory' 'and a working directory on the mount' \
    env -C "$m" pagefs move . s3://plain/unused
mkdir "$T/gone" && quietly mkfs.pagefs "file://$T/gone" && mkdir "$T/m2" &&
    mount.pagefs "file://$T/gone" "$T/m2" -o "branch=main,log=$T/log" &&
    left=$(readlink "$T/m2/.pagefs/local") && quietly pagefs umount "$T/m2" &&
    rm -r "$T"/gone/* || bail 'no deleted volume'
fails 1 "$left holds .* another volume" "and a URL whose deleted volume has left its directory" \
    pagefs move "$m" "file://$T/gone"
fails 1 "$left holds .* another volume" '... or such a directory in the options' \
    pagefs move "$m" s3://plain/unused --mount-options "local=$left"
not_ok '... nothing was sent' grep PUT.*/unused/ "$store_log"
outputs '... and the volume has stayed' "$v" mount_of

# ---- other users of the mount --------------------------------------------------------------------

spawn env -C "$m" sleep 600
user=$!
spawn pagefs move "$m" s3://plain/busy
mover=$!
ok 'the move waits for a process on the mount, and names it' \
    wait_for 60 grep "process $user (sleep)" "$T/spawn.$mover.log"
fails 32 'unfinished move' '... meanwhile the copy refuses a mount' \
    mount.pagefs s3://plain/busy "$T/old"
fails 1 'another .pagefs move.' '... and a second move is refused' pagefs move "$m" s3://plain/rival
write meanwhile 1
mount --bind "$m" "$T/old" && end_process KILL "$user"
ok '... and for a bind mount' wait_for 60 grep "another mount of it on $T/old" "$T/spawn.$mover.log"
umount "$T/old"
ok '... and then finishes' wait "$mover"
outputs '... at the destination' s3://plain/busy mount_of
ok '... with what was written while it waited' is_whole
json '[.held, .bytes_copied < 12e6]' '[0,true]' 'its backups continue from the new place' \
    pagefs backup create -j "$m" s3://plain/backup

# ---- interruptions -------------------------------------------------------------------------------

can_write() { mount_at "$1" 2>/dev/null && pagefs umount "$m" && echo "$1"; }
killed_at() { ! PAGEFS_FAILPOINT=$1 pagefs move -q "$2" "$3" 2>"$T/.err" && grep "$1" "$T/.err"; }
writable_places() { can_write "$1"; can_write "$2"; true; }

from=s3://plain/busy n=0
for step in move-stopped move-frozen move-copied move-retired move-opened; do
    for to in "$T/dir$((++n))" "s3://plain/store$n"; do
        write "f$n" 1
        ok "killed at $step, on the way to ${to##*/}" killed_at "$step" "$m" "$to"
        case $step in
        move-stopped) writable=$from ;;
        move-opened) writable=$to ;;
        *) writable= ;;
        esac
        outputs '... at most one place can be written' "$writable" writable_places "$from" "$to"
        ok '... a repetition finishes the move' pagefs move "$m" "$to"
        outputs '... and mounts the destination' "$to" mount_of
        ok '... with nothing lost' is_whole
        from=$to
    done
done

ok 'killed while layers are fetched' killed_at clone-layers-fetched "$m" "$T/resumed"
ok '... the repetition fetches none of them' moves "$m" "$T/resumed"
ok '... again' result '.bytes_copied < 12e6'
quietly pagefs umount "$m"
ok 'killed before the first root' killed_at publish-refs-put "$T/resumed" s3://plain/resumed
ok '... the repetition sends no layers' moves "$T/resumed" s3://plain/resumed
ok '... again' result '.bytes_copied < 12e6'
mount_at s3://plain/resumed

fails 1 'The volume stays at s3://plain/resumed' 'a failure during the pause' \
    env PAGEFS_FAILPOINT=move-copied:1:fail pagefs move "$m" "$T/failed"
outputs '... mounts the source again' s3://plain/resumed mount_of
ok '... for writing' write after-failure 1
fails 32 'unfinished move' '... and not the copy' mount.pagefs "$T/failed" "$T/old"
ok '... which the next move brings up to date' moves "$m" "$T/failed"
ok '... whole' eval 'is_whole && has_history'

spawn env -C "$m" sleep 600
user=$!
spawn pagefs move "$m" s3://plain/vanishing
mover=$!
wait_for 60 grep -q 'caught up' "$T/spawn.$mover.log" || bail 'no copy'
store_goes_away && end_process KILL "$user"
ok "a store that goes away isn't waited for during the pause" \
    wait_for 50 grep "The volume stays at $T/failed" "$T/spawn.$mover.log"
store_returns
outputs '... and the source is mounted again' "$T/failed" mount_of
quietly pagefs umount "$m"

mkdir "$T/contested"
killed_at move-frozen "$T/failed" "file://$T/contested" >/dev/null || bail 'no interrupted move'
fails 32 "interrupted.*pagefs move $T/failed file://$T/contested" 'an interrupted move says so' \
    mount.pagefs "$T/failed" "$m"
ok '... and can be given up' mount_at "$T/failed" ignore=moved
ok '... with nothing lost' is_whole
fails 1 "isn't in service either" 'a move that fails after its source was retired' \
    env PAGEFS_FAILPOINT=move-retired:1:fail pagefs move "$m" "file://$T/contested"
outputs "... doesn't go back, since another may have opened the destination" '' \
    writable_places "$T/failed" "file://$T/contested"
fails 2 "move to file://$T/contested was interrupted" 'its mount point stands for that move alone' \
    pagefs move "$m" s3://plain/elsewhere

# ---- the new place is lost -----------------------------------------------------------------------

rm -r "$T/failed"
fails 1 "isn't there.*ignore=moved" 'a retired source is not copied a second time' \
    pagefs move s3://plain/resumed "$T/failed"
ok 'ignore=moved puts a bucket back into service' mount_at s3://plain/resumed ignore=moved
ok '... for writing' write revived 1
quietly pagefs umount "$m"
ok '... and a directory' mount_at "$T/resumed" ignore=moved
quietly pagefs umount "$m"
ok '... for good' mount_at "$T/resumed"

# ---- a mount that has crashed --------------------------------------------------------------------

quietly pagefs umount "$m"
mount_at s3://plain/resumed max_upload_lag=1h && write unsent 1 || bail 'no mount'
end_process KILL "$(pagefs status -j "$m" | jq .pid)" && umount "$m"
mkdir "$T/rescued"
ok 'a volume whose mount has crashed here is moved' moves s3://plain/resumed "$T/rescued"
ok "... with what wasn't uploaded" eval "mount_at $T/rescued && cmp $m/unsent $T/expected/unsent"

# ---- encryption ----------------------------------------------------------------------------------

head -c 32 /dev/urandom >"$T/key" && chmod 600 "$T/key"
quietly pagefs objstore key create -o "key_file=$T/key" s3://plain/secret || bail 'no key'
ok 'a volume moves into an encrypted bucket' moves "$m" s3://plain/secret -o "key_file=$T/key"
ok '... which is mounted with its key' has_history
fails 1 "isn't.*--ignore unencrypted" "it doesn't lose its encryption by accident" \
    pagefs move "$m" s3://plain/open
ok '... but by consent' moves "$m" s3://plain/open --ignore unencrypted
ok '... with the key that its mount has recorded' has_history
quietly pagefs umount "$m"
done_testing
