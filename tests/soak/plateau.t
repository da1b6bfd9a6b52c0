#!/bin/bash
# long: yes
# soak: always
# A small file is overwritten steadily, with short retention and without `pagefs gc`, in each
# topology at once: no disk and no store may keep growing. That takes SOAK_MINUTES, but at least 10.
# Each third must see some of the largest merges, so a run of less than 30 minutes writes faster.
#
# The first third of the time fills the windows. A place has reached its plateau if its peak in the
# last third exceeds the one before by less than half of what was written meanwhile.
. "$(dirname "$0")/../sh/lib.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver

minutes=$((${SOAK_MINUTES:-30} > 10 ? ${SOAK_MINUTES:-30} : 10))
third=$((minutes * 20))                                # seconds
piece_kib=$((minutes < 30 ? 256 * 30 / minutes : 256)) # written each second
pieces=$((4096 / piece_kib))
test "$minutes" -ge 30 || shortened "$minutes minutes of 30, with $piece_kib KiB a second for 256"
# Garbage stays in object storage for ten minutes, which a short run can't wait for.
test "$minutes" -ge 60 || export PAGEFS_TEST_GARBAGE_SECONDS=60
small=memtable=1,flush_journal=1

# ---- the topologies: each is mounted on $T/NAME, and has its places in $T/places/NAME ------------

# keepers DIR: sets $keepers to the mount option for three new ones.
keepers() {
    local i at
    keepers=
    for i in 1 2 3; do
        at=127.0.0.1:$(free_port)
        keepers+=+$at
        spawn pagefs-safekeeper --id "$i" --data-dir "$1/safekeeper$i" --listen "$at" --trim \
            --reserve 64M
        wait_for 60 bash -c ": </dev/tcp/${at/://}" || return
    done
    keepers=safekeepers=${keepers#+}
}
# local_to DIR: the options of a machine that has its files of a store there.
local_to() { echo "local=$1/volume,cache_dir=$1/cache,cache_size=16,$small"; }
mount_on() {
    mount.pagefs "$2" "$T/$1" -o "branch=main,log=$T/$1.log,$3" </dev/null || return
    daemon_of[$T/$1]=$(sed -n 's/^pid=//p' "$T/places/$1"/machine/volume*/lock)
    adopt "${daemon_of[$T/$1]}"
}
new_store() { mkdir "$1/store" && mkvol "file://$1/store"; }

directory() { mkvol "$1/machine/volume" && mount_on directory "$1/machine/volume" "$small"; }
objects() { new_store "$1" && mount_on objects "file://$1/store" "$(local_to "$1/machine")"; }
replicated() {
    new_store "$1" && keepers "$1" &&
        mount_on replicated "file://$1/store" "$(local_to "$1/machine"),$keepers"
}
served() {
    local role at all='' more=''
    new_store "$1" && keepers "$1" || return
    for role in owner standby; do
        at=127.0.0.1:$(free_port)
        all+=+$at
        mkdir "$1/$role"
        # Merges have the lowest priority in their session, where other tests would starve them.
        spawn setsid pagefs-pageserver "file://$1/store" --listen "$at" \
            -o "standby,$(local_to "$1/$role"),$keepers$more"
        # A standby also begins anew when its files outgrow its cache, which would hide a lease that
        # never advances. So its cache is large, and isn't measured while it fills.
        more=,cache_dir=$T/cache,cache_size=1024
        wait_for 60 grep -q 'serves the volume' "$T/spawn.$!.log" || return
        wait_for 60 grep -rq '"safekeepers"' "$1/store" || return
    done
    mount_on served "pagefs://${all#+}" "local=$1/machine/volume,$small" &&
        mkdir "$T/follower" &&
        mount.pagefs "pagefs://${all#+}" "$T/follower" </dev/null \
            -o "ro,branch=main,local=$1/follower/volume,log=$T/follower.log"
}

topologies=(directory objects replicated served)
mkdir -p "$T/places/served/follower"
for name in "${topologies[@]}"; do
    mkdir -p "$T/$name" "$T/places/$name/machine"
    ok "$name: mounted" "$name" "$T/places/$name" || bail 'nothing to test'
    quietly pagefs retention -V "$T/$name" --time 10s || bail 'no retention'
done

# ---- the run -------------------------------------------------------------------------------------

declare -A peak # "THIRD PLACE" -> MiB
measure() {
    local mib place
    while read -r mib place; do
        test "$mib" -le "${peak["$1 $place"]-0}" || peak["$1 $place"]=$mib
    done < <(cd "$T/places" && du -sm -- */* 2>/dev/null)
}

written=(0 0 0) # KiB in each third
began=$SECONDS
for ((n = 0; (part = (SECONDS - began) / third) < 3; n++)); do
    head -c "${piece_kib}K" /dev/urandom >"$T/piece"
    for dir in "$T" "${topologies[@]/#/$T/}"; do
        dd if="$T/piece" of="$dir/file" bs="${piece_kib}K" seek=$((n % pieces)) \
            conv=notrunc,fsync status=none || bail "$dir can't be written"
    done
    written[part]=$((written[part] + piece_kib))
    test $((n % 5)) != 0 || measure "$part"
    # A busy machine catches up: with fewer writes, a third may see none of the largest merges.
    test $((SECONDS - began)) -gt "$n" || sleep 1
done

diag "MiB written in each third of $minutes minutes:" \
    $((written[0] >> 10)) $((written[1] >> 10)) $((written[2] >> 10))
for place in "$T"/places/*/*; do
    place=${place#"$T/places/"}
    first=${peak["0 $place"]-0} second=${peak["1 $place"]-0} last=${peak["2 $place"]-0}
    ok "$place: peaks of $first, $second and $last MiB" \
        test $((last - (first > second ? first : second))) -lt $((written[2] >> 11))
done
for name in "${topologies[@]}" follower; do
    ok "$name: the file is right" wait_for 60 cmp "$T/file" "$T/$name/file"
done
done_testing
