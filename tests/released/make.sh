#!/bin/bash
# Writes what a released version stores and offers into a directory beside this file:
#
#     PATH=DIRECTORY-OF-ITS-PROGRAMS:$PATH tests/released/make.sh COMMIT      (as root)
#
#   stored.tar.zst   directory/  a volume in a directory: three branches, three snapshots, layers
#                                and journal
#                    objects/    its backup in file://
#                    quorum/     a volume whose journal is on three safekeepers, and these
#                    served/     a served volume in file://, on the same safekeepers; its
#                                pageserver was killed, and has lost its disk
#   content.txt      all that is in the first two
#   quorum.txt       all that is in the third
#   served.txt       all that is in the fourth
#
# Run it once for each release. released.t opens these with every later version. The directory 1 is
# of the first release, which had no pageserver.
#
# The scripts in make/ store further kinds of state, each as NAME.tar.patch in the same directory:
#
#     RELEASE=COMMIT tests/released/make/NAME.sh                              (as root)
#
# Run one for a release if that has changed what it stores. All keys and passwords there are
# throwaway ones. tests/sh/stored.sh says how to unpack such an archive.
#
# Only the last release's names are kept, beside this file:
#
#   interface.txt      its commands, their options, the fields of their JSON; this script renews it
#   mount_options.txt  the mount options of its manual, one a line; add the new ones yourself
#   removed.txt        what has been removed on purpose since; empty it
set -eu
. "$(dirname "$0")/lib.sh"

out=$(cd "$(dirname "$0")" && pwd)/${1:?the commit}
W=$(mktemp -d /var/tmp/released.XXXXXX)
pids=()
clean_up() {
    cd /
    for dir in "$W/m" "$W/q"; do ! mountpoint -q "$dir" || umount "$dir"; done
    test ${#pids[@]} = 0 || kill "${pids[@]}"
    rm -rf "$W"
}
trap clean_up EXIT
# The addresses are kept in the volume: in a network of their own they are free wherever it is read.
if test -z "${RELEASED_NETWORK-}"; then
    trap - EXIT
    rm -rf "$W"
    RELEASED_NETWORK=yes exec unshare --net bash "$0" "$@"
fi
ip link set lo up

# change DIR N: files of several kinds, some of which the change before has made.
change() {
    local dir=$1 n=$2
    mkdir -p "$dir/deep/$n"
    seq "$n" 7 20000 >"$dir/deep/$n/numbers"
    seq $((n * 1000)) $((n * 1000 + 90)) | dd of="$dir/pages" bs=100 seek=$((n * 173)) \
        conv=notrunc status=none
    ln -f "$dir/pages" "$dir/link$n"
    ln -sf "deep/$n/numbers" "$dir/newest"
    truncate -s $((n * 50000)) "$dir/sparse"
    printf 'written %s times\n' "$n" >>"$dir/grows"
    setfattr -n user.change -v "$n" "$dir/grows"
    chmod $((440 + n)) "$dir/grows"
    mkfifo "$dir/fifo$n"
    rm -f "$dir/gone"*
    echo "$n" >"$dir/gone$n"
    sync "$dir/pages"
}

# history VOLUME: the branches and snapshots of all_content, in the volume that is mounted on $W/m.
history() {
    local n main=$W/m/branches/main
    for n in 1 2 3; do
        change "$main" "$n"
        pagefs snapshot create -V "$1" "s$n"
        if test "$n" = 2; then
            pagefs branch create -V "$1" dev
            change "$W/m/branches/dev" 5
            pagefs gc -V "$1" >/dev/null # layers
        fi
    done
    pagefs branch create -V "$1" late --from s1
    change "$W/m/branches/late" 7
    change "$main" 4 # which stays in the journal
}

mkdir "$W/m" "$W/q" "$W/objects" "$W/served"
mkfs.pagefs -q "$W/directory"
mount.pagefs "$W/directory" "$W/m" -o memtable=1,flush_journal=1
history "$W/directory"
pagefs backup create -q "$W/directory" "file://$W/objects" >/dev/null
umount "$W/m"
wait_for_volume "$W/directory"

members=
for n in 1 2 3; do
    pagefs-safekeeper --id "$n" --data-dir "$W/sk$n" --listen "127.0.0.1:$((5450 + n))" \
        >"$W/sk$n.log" 2>&1 </dev/null &
    pids+=("$!")
    members+=${members:+ + }127.0.0.1:$((5450 + n))
done
mkfs.pagefs -q "$W/quorum"
mount.pagefs "$W/quorum" "$W/q" -o "branch=main,safekeepers=${members// /}"
change "$W/q" 1
change "$W/q" 2
content "$W/q" >"$W/quorum.txt"
umount "$W/q"
wait_for_volume "$W/quorum"

mkfs.pagefs -q "file://$W/served"
pagefs-pageserver "file://$W/served" --listen 127.0.0.1:5455 >"$W/ps.log" 2>&1 </dev/null \
    -o "safekeepers=${members// /},local=$W/ps" &
pids+=("$!")
until grep -q 'is served at' "$W/ps.log"; do kill -0 "$!" && sleep 0.05 || exit; done
mount.pagefs pagefs://127.0.0.1:5455 "$W/m" -o "local=$W/state"
history "$W/m"
all_content "$W/m" >"$W/served.txt"
pagefs umount "$W/m"
disown "${pids[3]}"
kill -KILL "${pids[3]}"
unset 'pids[3]'
kill "${pids[@]}"
wait "${pids[@]}" || true
pids=()

mkdir -p "$out"
mount.pagefs "$W/directory" "$W/m"
all_content "$W/m" >"$out/content.txt"
umount "$W/m"
wait_for_volume "$W/directory"
cp "$W/quorum.txt" "$W/served.txt" "$out"
{ commands && json_fields "$W/directory"; } >"$out/../interface.txt"
tar -C "$W" --sparse --sort=name -c directory objects quorum served sk1 sk2 sk3 |
    zstd -q -19 --long -f -o "$out/stored.tar.zst"
ls -l "$out"
