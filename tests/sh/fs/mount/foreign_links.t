#!/bin/bash
# tier: full
# Root works in directories of another user, who has put links and pipes there. Nothing of root's is
# changed by way of them, and nothing hangs. Links that give nobody anything are followed.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_mounts
need pagefs-safekeeper

home=$T/home m=$T/m roots=$T/roots
install -d -o nobody "$home" && mkdir "$m" && install -d -m 700 "$roots"
echo marker >"$roots/file" && : >"$roots/empty"
touch -d yesterday "$roots"
state() { find "$roots" -printf '%p %U %m %s %T@\n' | sort; }
before=$(state)
untouched() { is "$(state)" "$before" "... and root has lost nothing"; before=$(state); }
# plant TARGET NAME
plant() { rm -rf "$2" && as_nobody ln -s "$1" "$2"; }
volume() { v=$home/$1 && install -d -o nobody "$v" && mkvol "$v" || bail 'no volume'; }
refused() {
    fails 1 "$1" "$2" timeout 60 mount.pagefs "$v" "$m" -o "log=$T/log"
    ! mountpoint -q "$m" || pagefs umount "$m"
}

# ---- in a volume ---------------------------------------------------------------------------------

volume left
plant "$roots" "$v/branches/99"
ok "a link among the branches' directories: it mounts" mount_vol "$v" "$m"
umount_vol "$m"
ok '... the link is removed' test ! -L "$v/branches/99"
untouched

plant "$roots/file" "$v/lock"
refused 'lock: .*symbolic link' 'a link as the lock is refused'
untouched
ln -f "$roots/file" "$v/lock"
refused 'lock: .*hard links' '... and a hard link'
rm "$v/lock"
untouched

plant "$roots" "$v/branches/1/journal"
refused 'journal.*symbolic link' "a link in the middle of a path is refused"
untouched
rm "$v/refs" && as_nobody mkfifo "$v/refs"
refused "refs: it isn't a regular file" 'a pipe is refused'

mkvol "$T/own" && mount_vol "$T/own" "$m" || bail 'no mount'
volume asked
as_nobody touch "$v/lock"
mkdir "$T/m2" && mount_vol "$v" "$T/m2" || bail 'no mount'
plant "$T/own/control" "$v/control"
fails 1 'symbolic link' "a link to another mount's socket is refused" \
    pagefs branch create stray -V "$v"
is "$(ls "$m/branches")" main '... and that mount is asked nothing'
umount_vol "$T/m2" && umount_vol "$m"

# ---- links that are followed ---------------------------------------------------------------------

# elsewhere VOLUME WHOSE
elsewhere() {
    ok "$2 link to the branches on another disk is followed" mount_vol "$1" "$m" -o branch=main
    echo kept >"$m/file" && umount_vol "$m"
    outputs '... and has the data' kept pagefs cat -V "$1" main:file
}
mv "$T/own/branches" "$T/disk" && ln -s "$T/disk" "$T/own/branches"
elsewhere "$T/own" "root's"
volume moved
mv "$v/branches" "$home/disk" && plant ../disk "$v/branches"
ln -s "$v" "$home/alias"
elsewhere "$home/alias" "the owner's"

# ---- a store, local= and cache_dir= --------------------------------------------------------------

install -d -o nobody "$home/store" "$home/cache"
store=file://$home/store
in_store() { mount.pagefs "$store" "$m" -o "local=$home/local,log=$T/log,cache_dir=$1"; }
mkvol "$store" && in_store "$T/cache" && pagefs umount "$m" || bail 'no volume'
plant "$roots" "$home/local.ro-abcdef"
plant "$roots/empty" "$home/cache/objects"
ok 'links beside local= and in cache_dir=: it mounts' in_store "$home/cache,ro"
untouched
own=$(find "$home" -maxdepth 1 -type d -name 'local.ro-*')
reader=$(pgrep -f "^mount.pagefs $store ")
adopt "$reader"
as_nobody mv "$own" "$home/aside" && plant "$roots" "$own"
umount "$m"
ok "the mount's temporary directory is replaced by a link: it ends" wait_for 60 ended "$reader"
untouched

mv "$home/store/branches" "$roots/" && plant "$roots/branches" "$home/store/branches"
chown -R root "$roots" && before=$(state)
fails 1 'symbolic link' 'a link in a store is refused' in_store "$T/cache,local=$T/local"
! mountpoint -q "$m" || pagefs umount "$m"
untouched

# ---- safekeepers ---------------------------------------------------------------------------------

install -d -o nobody "$home/sk" "$home/dev"
plant "$roots/file" "$home/sk/lock"
tells 1 'lock: .*symbolic link' "a link as a safekeeper's lock is refused" timeout 10 \
    pagefs-safekeeper --id 1 --data-dir "$home/sk" --listen "127.0.0.1:$(free_port)" --reserve 64M
untouched

at_end+=("pagefs dev-cluster stop '$home/dev' >/dev/null 2>&1")
quietly pagefs dev-cluster start "$home/dev" -n 1 && quietly pagefs dev-cluster stop "$home/dev"
chown nobody "$home/dev/1" && plant "$roots/file" "$home/dev/1/log"
fails 1 'log: .*symbolic link' "... and as the log of a cluster for development" \
    pagefs dev-cluster start "$home/dev"
untouched

done_testing
