#!/bin/bash
# tier: quick
# sanitizers: address
# What each release has stored opens whole. What the last one offered is still there, unless
# tests/released/removed.txt lists it. See tests/released/make.sh.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq zstd getfattr ip unshare
released=$(cd "$(dirname "$0")/../../../released" && pwd)
# The stored volume knows its safekeepers by their addresses: in a network of our own they are free.
if test -z "${RELEASED_NETWORK-}"; then
    tap_done=yes
    rm -rf "$T"
    trap - EXIT
    RELEASED_NETWORK=yes exec unshare --net bash "$0"
fi
ip link set lo up
# shellcheck source=/dev/null
. "$released/lib.sh"

# same NAME FILE COMMAND…: it prints what is in FILE.
same() {
    local name=$1 wanted=$2
    shift 2
    ok "$name" diff "$wanted" <("$@")
}

# Prints the lines of interface.txt that today's programs lack, and "mount OPTION" likewise.
missing_names() {
    local option said
    mkdir "$T/last" && tar --zstd -xf "$released/7508505/stored.tar.zst" -C "$T/last" directory
    grep -vxFf <(commands && json_fields "$T/last/directory") "$released/interface.txt"
    while read -r option; do
        said=$(mount.pagefs "$T/none" "$T/nowhere" -o "$option" 2>&1)
        [[ -n $said && $said != *'unknown option'* ]] || echo "mount $option"
    done <"$released/mount_options.txt"
}

missing_names >"$T/missing"
grep '^[^#]' "$released/removed.txt" >"$T/removed"
sed -E 's/ -[^ ]+$//' "$T/missing" | paste "$T/missing" - >"$T/with_command"
# shellcheck disable=SC2016 # for awk
outputs "the last release's commands, options and JSON fields are there" '' awk -F '\t' \
    'FILENAME == ARGV[1] { removed[$0]; next } !($1 in removed || $2 in removed) { print $1 }' \
    "$T/removed" "$T/with_command"
not_ok '... and those in removed.txt are not' grep -vxFf "$T/missing" "$T/removed"

is "$(printf '%s\n' "$released"/*/stored.tar.zst | wc -l)" \
    "$(grep -c '^## [0-9]' "$top/CHANGELOG.md")" 'each release of the changelog is here'

for kept in "$released"/*/stored.tar.zst; do
    kept=${kept%/*}
    n=version-${kept##*/} W=$T/${kept##*/}
    mkdir -p "$W/m"
    tar --zstd -xf "$kept/stored.tar.zst" -C "$W" || bail "$n can be unpacked"

    ok "$n: the volume is whole" pagefs check "$W/directory"
    ok "$n: a volume in a directory is mounted" mount_vol "$W/directory" "$W/m"
    same '... and has everything' "$kept/content.txt" all_content "$W/m"
    echo more >"$W/m/branches/main/more"
    umount_vol "$W/m"
    ok '... and is whole after a change' pagefs check "$W/directory"

    ok "$n: one in object storage is mounted" mount.pagefs "file://$W/objects" "$W/m" \
        -o "local=$W/local,cache_dir=$W/cache,log=$W/objects.log"
    same '... and has everything' "$kept/content.txt" all_content "$W/m"
    ok '... and is left' pagefs umount "$W/m"

    members='' keepers=()
    for i in 1 2 3; do
        spawn pagefs-safekeeper --id "$i" --data-dir "$W/sk$i" --listen "127.0.0.1:$((5450 + i))"
        keepers+=("$!")
        members+=${members:+ }127.0.0.1:$((5450 + i))
    done
    ok "$n: one on safekeepers is mounted" mount_vol "$W/quorum" "$W/m" \
        -o "branch=main,safekeepers=${members// /+}"
    same '... and has everything' "$kept/quorum.txt" content "$W/m"
    ok '... and is migrated' is_migrated "$W/quorum/refs"
    umount_vol "$W/m"
    uuid=$(pagefs status --json -V "$W/quorum" | jq -r .uuid)
    rm -rf "$W/quorum"
    ok '... and on another machine' pagefs takeover -o "branch=main,safekeepers=${members// /+}" \
        -o "volume-uuid=$uuid" "$W/quorum" "$W/m"
    same '... and has everything' "$kept/quorum.txt" content "$W/m"
    ok '... and is left' pagefs umount "$W/m"

    if test -e "$kept/served.txt"; then
        # Since 0.4, a volume knows that it was stored somewhere else.
        ! grep -q '"place"' "$W/served/root" ||
            ok "$n: a served one is moved" pagefs recover --move --takeover "file://$W/served"
        spawn pagefs-pageserver "file://$W/served" --listen 127.0.0.1:5455 \
            -o "takeover,safekeepers=${members// /+},local=$W/ps"
        server=$!
        ok "$n: a served one is served" wait_for 60 grep 'is served at' "$T/spawn.$server.log"
        ok '... and mounted' mount.pagefs pagefs://127.0.0.1:5455 "$W/m" \
            -o "local=$W/state,log=$W/served.log"
        same '... and has everything' "$kept/served.txt" all_content "$W/m"
        ok '... and is left' pagefs umount "$W/m"
        end_process TERM "$server"
        ok '... and is migrated' is_migrated "$(bucket_catalog "$W/served")"
    fi
    end_process TERM "${keepers[@]}"
done
done_testing
