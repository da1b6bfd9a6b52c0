#!/bin/bash
# Stores volumes with the formats that make.sh doesn't reach, as far as the release has them:
#
#     encrypted/            a store whose key ring has a key file and a passphrase
#     large/, large_store/  a catalog of over 256 entries, which is a chain of changes; since 0.3
#     prefix/, safekeeper/  two volumes and a deleted one, after a pageserver's crash; since 0.3
#     source/, backup/      a volume, and its backup with two generations; since 0.5
#     kept/                 a branch whose merges have kept layers; since 0.8
#     pruned/               a deleted branch with a closed fork; since 0.8
#     tail/                 a store whose last commits are in a tail, after a crash; since 0.9
#     left/, moved/         a volume's old directory, and the store that it was moved to; since 0.9
#
# released_formats.t opens them.
. "$(dirname "$0")/../../sh/stored.sh"
. "$(dirname "$0")/../../sh/lib.sh"
cd "$T" || exit
main=m/branches/main
mkdir m

# pages FIRST N: that many pages, all different, which compress well.
pages() { seq -f '%8191.0f' "$1" $(($1 + $2 - 1)); }
overwrite() { pages "$3" "$4" | dd of="$1" bs=8k seek="$2" conv=notrunc,fsync status=none; }
# has_manifest VOLUME FILTER: jq's filter gives true for the manifest of a branch.
has_manifest() { tail -qn +2 "$1"/branches/*/manifest | jq -se "any(.[] | $2; .)" >/dev/null; }
has_kept_layer() { has_manifest kept '.runs[].layers[] | has("from")'; }
is_pruned() { pagefs gc -V m && has_manifest pruned 'has("closed")'; }
mount_store() {
    mount.pagefs "file://$T/$1" m -o "local=$T/$1.local,cache_dir=$T/cache,log=$T/$1.log${2+,$2}"
}
# history: a snapshot and a branch of the volume on m, all three with different contents.
history() {
    pages "$1" 20 >$main/table && quietly pagefs snapshot create -V m first &&
        overwrite $main/table 3 100 2 && quietly pagefs branch create -V m dev &&
        overwrite m/branches/dev/table 9 200 2 && echo "$1" >$main/last && sync $main/last
}

# The passphrase has blanks around it, which 0.1 took for a part of it.
(umask 077 && printf '%064d\n' 1 >key && printf ' not a secret \r\n' >passphrase)
mkdir encrypted
quietly pagefs objstore key create "file://$T/encrypted" -o "key_file=$T/key" &&
    quietly pagefs objstore key add "file://$T/encrypted" -o "key_file=$T/key" \
        --new-passphrase-file passphrase &&
    mkvol "file://$T/encrypted" -o "key_file=$T/key" &&
    mount_store encrypted "store_key_file=$T/key" && history 1000 && quietly pagefs gc -V m &&
    overwrite $main/table 5 300 1 || bail 'no encrypted volume'
record encrypted every_state m
quietly pagefs umount m
paths=(encrypted key passphrase)

many_entries() {
    history 2000 || return
    for i in {1..280}; do
        ((i % 40)) || echo "$i" >$main/last
        quietly pagefs snapshot create -V m "s$i" || return
    done
    quietly pagefs branch create -V m late --from s200 && quietly pagefs snapshot delete -V m s7
}
if is_since 0.3; then
    mkvol large && mount_vol "$T/large" "$T/m" && many_entries || bail 'no large catalog'
    record large every_state m
    umount_vol "$T/m"
    grep -q '^pagefs-refs 3 chain' large/refs || bail 'the catalog is no chain'

    mkdir large_store
    mkvol "file://$T/large_store" && mount_store large_store && many_entries ||
        bail 'no large catalog in a store'
    record large_store every_state m
    quietly pagefs umount m

    mkdir prefix
    start_stored_safekeeper && start_stored_pageserver || bail 'no pageserver'
    for name in shop blog gone; do
        quietly pagefs volume create "$name" -V "$cluster" &&
            mount.pagefs "$cluster/$name" m -o "local=$T/$name.local,log=$T/$name.log" &&
            history $((RANDOM + 3000)) || bail "no volume $name"
        record "$name" every_state m
        quietly pagefs umount m
    done
    quietly pagefs retention -V "$cluster/gone" --time forever &&
        quietly pagefs volume delete gone -V "$cluster" || bail 'no deleted volume'
    record volumes volume_names
    end_process KILL "$pageserver"
    end_process TERM "$safekeeper"
    paths+=(large large_store prefix safekeeper)
fi

if is_since 0.5; then
    mkdir backup
    mkvol source && mount_vol "$T/source" "$T/m" && history 4000 || bail 'no volume to back up'
    for generation in 1 2; do
        overwrite $main/table "$generation" 400 1 &&
            quietly pagefs backup create "$T/source" "file://$T/backup" || bail 'no backup'
        record "generation$generation" every_state m
    done
    umount_vol "$T/m"
    paths+=(source backup)
fi

if is_since 0.8; then
    # Only large layers are kept, and on a small disk, a few MiB count as large.
    mkdir kept && mount -t tmpfs -o size=256M,mode=700 tmpfs kept && mkvol kept &&
        mount_vol "$T/kept" "$T/m" -o flush_journal=4M || bail 'no mount'
    for ((i = 0; i < 60; i++)); do
        pages $((i * 512)) 512 >>$main/load && overwrite $main/other 0 "$i" 1 || bail 'no load'
        test "$i" != 5 || quietly pagefs snapshot create -V m early
        ((i < 8)) || ! has_kept_layer || break
    done
    record kept every_state m
    umount_vol "$T/m"
    has_kept_layer || bail 'no layer was kept'

    mkvol pruned && mount_vol "$T/pruned" "$T/m" -o flush_journal=1M &&
        quietly pagefs retention -V m --time 0 && pages 0 400 >$main/table &&
        seq 300000 >$main/dropped &&
        quietly pagefs branch restore -V m main --to main --keep-as old &&
        quietly pagefs branch delete -V m old && overwrite $main/table 50 1000 300 &&
        rm $main/dropped && sync $main &&
        wait_for 60 is_pruned || bail 'no fork was closed'
    record pruned every_state m
    umount_vol "$T/m"
    paths+=(kept pruned)
fi

if is_since 0.9; then
    mkdir tail moved
    mkvol "file://$T/tail" && mount_store tail journal_upload_interval=3600 && history 5000 &&
        quietly pagefs sync -V m || bail 'no volume in a store'
    for i in 1 2 3; do overwrite $main/table "$i" 500 1 || bail 'no commit'; done
    record tail every_state m
    kill9_daemon "$T/tail.local"
    umount m
    grep -q '^pagefs-root 3 ' tail/root || bail 'the root has no tail'

    mkvol left && mount_vol "$T/left" "$T/m" && history 6000 || bail 'no volume to move'
    record moved every_state m
    umount_vol "$T/m"
    quietly pagefs move "$T/left" "file://$T/moved" || bail 'no move'
    paths+=(tail left moved)
fi
store formats "${paths[@]}"
