#!/bin/bash
# tier: full
# Not everything could be saved at the end of a mount: whoever unmounts is told, and so is whoever
# waits for mount.pagefs -f.
. "$(dirname "$0")/../../lib.sh"
need_helpers
need mkfs.ext4 losetup

# ---- a disk that takes writes and can't keep them ------------------------------------------------

# It is thinly provisioned, and what it stands on is full.
thin=$T/thin disk=$T/disk v=$T/disk/v m=$T/m
mkdir "$thin" "$disk" "$m"
mount -t tmpfs -o size=150M tmpfs "$thin" && truncate -s 600M "$thin/image" &&
    mkfs.ext4 -q -F "$thin/image" && mount -o loop "$thin/image" "$disk" 2>"$T/mount.log" ||
    skip_all "needs a loop device: $(<"$T/mount.log")"
mkvol "$v" || bail 'no volume'

overbook() {
    echo synced >"$m/synced.$1" && sync "$m/synced.$1" || bail 'not written'
    head -c 200M /dev/zero >"$thin/others" 2>/dev/null
    head -c 20M /dev/zero | tr '\0' x >"$m/lost"
}
# What the disk holds of the volume after that.
repair() {
    rm "$thin/others"
    wait_for 60 umount "$disk" && mount -o loop "$thin/image" "$disk" || bail 'no disk any more'
    ok '... the volume is clean' pagefs check "$v"
    mount_vol "$v" "$m" -o branch=main || bail 'it does not mount'
    is "$(<"$m/synced.$1")" synced '... what was synced is there'
    umount "$m"
}

mount -t pagefs "$v" "$m" -o "branch=main,log=$T/log" || bail 'it does not mount'
adopt "$(daemon_pid "$v")"
overbook umount
fails 16 'not all .* is saved: branch main: .*synced is safe.*pagefs check' \
    'umount(8) says that the last sync failed' umount "$m"
prints 32 'not a mountpoint' '... and it is unmounted' mountpoint "$m"
repair umount

mount.pagefs -f "$v" "$m" -o branch=main 2>"$T/foreground.log" &
pid=$!
adopt "$pid"
wait_for 60 mountpoint -q "$m" || bail 'it does not mount'
overbook foreground
umount "$m"
wait "$pid"
is $? 2 'mount.pagefs -f ends with an error'
like "$(tail -n1 "$T/foreground.log")" 'branch main: .*may be lost' '... and says what is lost'
repair foreground

# ---- a process that is held up -------------------------------------------------------------------

mount_vol "$v" "$m" -o branch=main || bail 'it does not mount'
pid=$(daemon_pid "$v")
mkdir "$T/bin"
printf '#!/bin/sh\nkill -STOP %d; exec %s -c "$@"\n' "$pid" "$(command -v umount)" >"$T/bin/umount"
chmod +x "$T/bin/umount"
echo x >"$m/x"
spawn env PATH="$T/bin:$PATH" pagefs umount "$m"
unmounting=$!
unmounted() { test "$(mounts_below "$T" | grep -cx "$m")" = 0; }
wait_for 60 unmounted || bail 'it stays mounted'
sleep 3 # longer than it takes to decide that a mount is still in use elsewhere
ok 'umount waits for a process that has not noticed the end yet' alive "$unmounting"
kill -CONT "$pid"
ok '... until that has saved all' wait "$unmounting"

# ---- a process that is killed --------------------------------------------------------------------

PAGEFS_FAILPOINT=manifest-written mount_vol "$v" "$m" -o branch=main || bail 'it does not mount'
echo x >"$m/x"
fails 16 'not all .* is saved: .* was killed' 'it is killed while it saves the rest' \
    pagefs umount "$m"
ok 'mounted again' mount_vol "$v" "$m" -o branch=main
fails 0 '^$' '... and unmounted without a word' pagefs umount "$m"

done_testing
