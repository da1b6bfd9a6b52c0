#!/bin/bash
# tier: full
# mount(8), umount(8) and findmnt(8) with what pagefs mounts, as with any other filesystem.
. "$(dirname "$0")/../../lib.sh"
need_helpers
. "$(dirname "$0")/../../remote.sh"
need jq

m=$T/mnt r=$T/remote
mkdir "$m" "$r"
mkvol "$T/vol" && mkvol "$s" || bail 'no volumes'

# daemon DIR: notes who serves it, as mount_vol does.
daemon() {
    daemon_of[$1]=$(pagefs status -j "$1" | jq .pid)
    adopt "${daemon_of[$1]}"
}
n_mounted() { findmnt -rno TARGET -t fuse.pagefs | grep -c "^$T/"; }

# ---- an fstab ------------------------------------------------------------------------------------

options="branch=main,local=$T/a,cache_dir=$T/cache,cache_size=64,journal_upload_interval=1"
cat >"$T/fstab" <<END
$T/vol $m pagefs branch=main,noatime,nofail,x-systemd.automount 0 0
$s $r pagefs $options,_netdev 0 0
END
ok 'mount -a' mount -a -T "$T/fstab"
daemon "$m"
daemon "$r"
like "$(findmnt -no SOURCE,FSTYPE,OPTIONS "$m")" "^$T/vol +fuse.pagefs .*noatime" \
    '... with its options'
is "$(findmnt -no SOURCE,FSTYPE "$r")" "$s fuse.pagefs" \
    '... the source of a volume in object storage is its URL'
ok 'mount -a once more' mount -a -T "$T/fstab"
is "$(n_mounted)" 2 '... finds both mounted'
before=$(findmnt -no OPTIONS "$r")
fails 1 'remount is not supported' 'remount is refused' mount -o remount,ro "$r"
is "$(findmnt -no OPTIONS "$r")" "$before" '... and changes nothing'

# ---- commands find the volume --------------------------------------------------------------------

echo x >"$r/x"
is "$(pagefs status -j "$r" | jq -r .volume)" "$T/a" 'the volume is found by a path on its mount'
is "$(pagefs status -j "$s" | jq -r .volume)" "$T/a" '... and by its URL'
is "$(cd "$r" && pagefs status -j | jq -r .volume)" "$T/a" '... and by the working directory'
is "$(readlink "$r/.pagefs/local" "$m/.pagefs/local")" "$T/a
$T/vol" '... by a link that is there'
is "$(pagefs cat main:x -V "$r")" x 'a command that reads in the mount'
is "$(KEEP_MOUNT=$r without_mounts pagefs status -j | jq -r .volume)" "$T/a" \
    'it is found if it is the only one'

# ---- umount --------------------------------------------------------------------------------------

# left MACHINE: nobody has the volume there, and all of it is in the store.
left() { sealed "$T/store/root" | jq -e '.owner | test("^0*$")' && test ! -s "$1/lock"; }

seq 1 2000000 >"$r/much"
ok 'umount URL' umount "$s"
ok '... returns when all is sent, and another machine can have it' left "$T/a"
is "$(n_mounted)" 1 '... and it is gone'
mount --bind "$m" "$r"
ok 'umount of one of two places' umount "$r"
ok '... the other goes on' touch "$m/x"
ok 'umount DIRECTORY' umount "$m"
ok '... returns when the volume is free' test ! -s "$T/vol/lock"
is "$(n_mounted)" 0 '... and it is gone'
outputs '... and mount(8) knows nothing more of it' '' cat /run/mount/utab
mount_vol "$T/vol" "$m" && spawn unshare -m sh -c "touch '$T/copied'; exec tail -f /dev/null" &&
    holder=$! && wait_for 60 test -e "$T/copied" || bail 'no namespace'
tells 0 'still in use.*another mount namespace' 'a copy of the mount is reported' pagefs umount "$m"
end_process KILL "$holder"
ok '... and the volume is free once that is gone' wait_for 60 ended "${daemon_of[$m]}"
ok 'mounted as a whole' mount -t pagefs "$s" "$r" -o "${options#*,}"
daemon "$r"
is "$(pagefs status -j "$r/branches" | jq -r .volume)" "$T/a" '... it is found, too'
is "$(ls "$r")" 'branches
snapshots' '... and the link is not listed'
end_process KILL "${daemon_of[$r]}"
ok 'a dead mount of the same URL is taken away' mount -t pagefs "$s" "$r" -o "$options"
daemon "$r"
is "$(cat "$r/x")" x '... by the new one'
hang "${daemon_of[$r]}" "$T/store" # or an upload may make the directory anew in between
mv "$T/store/branches" "$T/away"
: >"$T/store/branches"
kill -CONT "${daemon_of[$r]}"
echo y >"$r/y"
run umount "$s"
is "$code" 16 'the store takes nothing: unmounted, but not saved'
like "$err" "some writes couldn't be uploaded to $s. They stay in $T/a, .*: Not a dir" \
    '... and told what of it'
rm "$T/store/branches" && mv "$T/away" "$T/store/branches"
ok 'mounted again' mount -t pagefs "$s" "$r" -o "$options"
daemon "$r"
outputs 'lazily unmounted' '' umount -l "$r"
wait_for 60 ended "${daemon_of[$r]}"
ok '... that has been sent now' left "$T/a"

like "$(pagefs umount --version)" '^pagefs [0-9]' 'pagefs umount --version'
fails 2 'one directory is needed.*--help' 'pagefs umount of nothing' pagefs umount
fails 32 'not mounted' '... of what is not mounted' pagefs umount "$r"

# ---- others than root ----------------------------------------------------------------------------

mknod -m 666 "$T/fuse" c 10 229 && mount --bind "$T/fuse" /dev/fuse
install -d -o nobody "$T/nobody" "$T/nobody/m"
as_nobody mkfs.pagefs -q "$T/nobody/vol" || fail 'a volume of his own'
if as_nobody mount.pagefs "$T/nobody/vol" "$T/nobody/m" -o branch=main 2>"$T/.err"; then
    ok 'a user unmounts what he has mounted' as_nobody umount "$T/nobody/m"
    ok '... and it is saved' test ! -s "$T/nobody/vol/lock"
else
    skip 'a user unmounts what he has mounted' "$(<"$T/.err")"
fi

done_testing
