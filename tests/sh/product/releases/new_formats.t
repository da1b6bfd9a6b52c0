#!/bin/bash
# tier: quick
# Every way to create a volume gives it today's formats, and the owner of an old one migrates it.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq zstd getfattr pagefs-pageserver
released=$top/tests/released
# shellcheck source=/dev/null
. "$released/lib.sh"

# layer_versions DIR: the versions of the layers there, each once.
layer_versions() {
    find "$1" -name '*.delta' -exec od -An -tu4 -j8 -N4 {} \; | sort -u | xargs
}

# ---- new volumes ---------------------------------------------------------------------------------

mkvol "$T/plain"
ok 'mkfs.pagefs in a directory' is_migrated "$T/plain/refs"
mkdir "$T/bucket" && quietly mkfs.pagefs "file://$T/bucket"
ok '... and in a bucket' is_migrated "$(bucket_catalog "$T/bucket")"
ok "what 0.8's guides recommend is accepted" pagefs settings -V "$T/plain" delta_moves=yes
fails 2 'no setting' "... but there is no way back" pagefs settings -V "$T/plain" sliced_layers=no

# create PREFIX NAME: by a pageserver.
create() {
    local at server
    at=127.0.0.1:$(free_port)
    spawn pagefs-pageserver --volumes "$1" --listen "$at" \
        -o "insecure,safekeepers=127.0.0.1:$(free_port),local=$T/$2.local,cache_dir=$T/$2.cache"
    server=$!
    wait_for 30 pagefs volume create "$2" -V "pagefs://$at" || bail 'no volume'
    end_process TERM "$server"
}
mkdir "$T/prefix" "$T/directories"
tar --zstd -xf "$released/1/stored.tar.zst" -C "$T/prefix" objects
create "file://$T/prefix" second
ok 'a volume beside one of 0.1' is_migrated "$(bucket_catalog "$T/prefix/second")"
create "$T/directories" third
ok 'a volume in a prefix that is a directory' is_migrated "$T/directories/third/refs"

quietly pagefs dev-cluster start "$T/cluster" --port "$(free_ports 12)" -n 1 --pageservers 1
quietly pagefs dev-cluster stop "$T/cluster"
ok "the tour's cluster" is_migrated "$(find "$T/cluster" -name refs | head -n 1)"

# ---- old volumes: of 0.1, with catalog 1, and of 0.4, with catalog 5 -----------------------------

for release in 1 f3e32df; do
    W=$T/$release content=$released/$release/content.txt
    mkdir -p "$W/m" && tar --zstd -xf "$released/$release/stored.tar.zst" -C "$W" directory objects
    cp "$W/directory/refs" "$W/old_refs"
    is_whole() { diff "$content" <(all_content "$W/m"); }

    mount_vol "$W/directory" "$W/m" -o ro && umount_vol "$W/m"
    mkdir "$W/backup" && quietly pagefs backup create "$W/directory" "file://$W/backup"
    ok "$release: readers leave the catalog as it is" cmp "$W/old_refs" "$W/directory/refs"

    for step in migrate-catalog refs-written; do
        like "$(PAGEFS_FAILPOINT=$step pagefs gc -V "$W/directory" 2>&1)" "$step" \
            "the owner is killed at $step"
        ok '... and the volume is as it was' cmp "$W/old_refs" "$W/directory/refs"
    done
    PAGEFS_FAILPOINT=migrate-catalog:1:fail ok "it is mounted even if the catalog can't be stored" \
        mount_vol "$W/directory" "$W/m"
    umount_vol "$W/m"

    mount_vol "$W/directory" "$W/m"
    ok 'a mount migrates it' is_migrated "$W/directory/refs"
    is "$(layer_versions "$W/directory")" 2 '... and rewrites no layer'
    quietly pagefs gc -V "$W/m"
    like "$(layer_versions "$W/directory")" 3 "new layers have today's format"
    ok '... and everything is there' is_whole
    umount_vol "$W/m"
    ok '... and consistent' pagefs check "$W/directory"

    quietly pagefs backup restore "file://$W/backup" "$W/restored"
    mount_vol "$W/restored" "$W/m"
    ok 'a restored backup from before is migrated, too' is_migrated "$W/restored/refs"
    ok '... with everything' is_whole
    umount_vol "$W/m"
    ok 'the backup goes on after the migration' \
        pagefs backup create "$W/directory" "file://$W/backup"

    mount.pagefs "file://$W/objects" "$W/m" -o "local=$W/local,cache_dir=$W/cache" &&
        quietly pagefs umount "$W/m"
    ok 'a volume in a bucket is migrated there' is_migrated "$(bucket_catalog "$W/objects")"
done
done_testing
