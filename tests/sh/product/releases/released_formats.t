#!/bin/bash
# tier: full
# sanitizers: address
# Encrypted stores, large catalogs, backups, prefixes, kept layers, pruned forks, tails and moved
# volumes open whole, as releases have stored them (tests/released/make/formats.sh), and can be
# changed.
. "$(dirname "$0")/../../stored.sh"
. "$(dirname "$0")/../../lib.sh"
cd "$T" || exit
mkdir m

mount_new() { # VOLUME [OPTIONS]: as on a machine that has never had it
    local own
    own=$(mktemp -d "$T/local.XXXX")
    mount.pagefs "$1" m -o "local=$own/volume,cache_dir=$own/cache,log=$own/log${2+,$2}"
}
leave() { quietly pagefs umount m; }

# is_whole NAME RECORD MOUNT_COMMAND…: also after a change and a collection.
is_whole() {
    ok "$release: $1 is mounted" "${@:3}" || return
    as_recorded '... and has everything' "$2" every_state m
    echo more >m/branches/main/more && quietly pagefs snapshot create -V m more &&
        quietly pagefs gc -V m && quietly pagefs snapshot delete -V m more &&
        rm m/branches/main/more && leave && quietly "${@:3}"
    as_recorded '... also after changes' "$2" every_state m
    leave
}

for release in $(releases_with formats); do
    rm -rf large large_store backup restored? prefix kept pruned tail left moved
    unpack "$release" formats

    is_whole 'an encrypted store' encrypted mount_new "file://$T/encrypted" "store_key_file=$T/key"
    ok '... its passphrase opens it, too' \
        mount_new "file://$T/encrypted" "store_passphrase_file=$T/passphrase" && leave

    for name in large kept pruned; do
        test -e $name || continue
        ok "$release: the volume '$name' passes its check" pagefs check $name
        is_whole "the volume '$name'" $name mount_vol "$T/$name" "$T/m"
        ok '... and still passes' pagefs check $name
    done
    test ! -e large_store ||
        is_whole 'a large catalog in a store' large_store mount_new "file://$T/large_store"

    if test -e tail; then
        is_whole 'a store with a tail' tail mount_new "file://$T/tail" takeover
        is_whole 'a moved volume' moved mount_new "file://$T/moved"
        fails 32 "moved to file://$T/moved" '... whose old directory is refused' mount.pagefs left m
    fi

    if test -e backup; then
        for n in 1 2; do
            quietly pagefs backup restore "file://$T/backup" "restored$n" --generation $n
            is_whole "a backup's generation $n" "generation$n" mount_vol "$T/restored$n" "$T/m"
        done
        mount_vol "$T/source" "$T/m" && echo later >m/branches/main/later && leave
        ok '... and that backup goes on' pagefs backup create source "file://$T/backup"
    fi

    test -e prefix || continue
    start_stored_safekeeper
    # Since 0.4, a volume notices that its directory was unpacked anew.
    ! grep -q '"place"' prefix/shop/root ||
        ok "$release: a prefix is where it was" pagefs recover --same-place "file://$T/prefix"
    ok "$release: a prefix is served" start_stored_pageserver
    as_recorded '... with the same volumes' volumes volume_names
    ok '... a deleted one comes back' pagefs volume undelete gone -V "$cluster"
    for name in shop blog gone; do
        is_whole "its volume $name" $name mount_new "$cluster/$name"
    done
    end_process TERM "$pageserver" && end_process TERM "$safekeeper"
done
done_testing
