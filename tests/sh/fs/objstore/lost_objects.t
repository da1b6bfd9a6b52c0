#!/bin/bash
# tier: full
# sanitizers: address
# Single objects of a volume are lost. They are put back from a backup, from a local directory or
# from the safekeepers; otherwise the volume loses as little as it can, and the files are named.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
need_mounts
need jq
m=$T/m
mkdir "$m" "$T"/{v,backup,other,safe}

# on STORE [,OPTION…]: as a new machine, whose directory is $state.
on() {
    state=$(mktemp -d "$T/state.XXXX")/v
    mount.pagefs "file://$T/$1" "$m" </dev/null -o "branch=main,local=$state,log=$T/$1.log" \
        -o "cache_dir=$state.cache,cache_size=64,flush_journal=1,memtable=1${2-}" || return
    daemon_of[$m]=$(daemon_pid "$state")
    adopt "${daemon_of[$m]}"
}
recover() { pagefs recover "file://$T/$1" "${@:2}"; }
layers() { find "$T/$1" -name '*.delta' | sort; }
is_published() { test "$(layers "$1" | wc -l)" -ge "$2"; }
# Three files, and about one layer for each.
fill() {
    local i
    mkdir "$m/dir"
    for i in 1 2 3; do
        cp "$T/$i" "$m/dir" && sync "$m/dir/$i" && wait_for 60 is_published "$1" "$i" || return
    done
}
has() { # FILE…
    local i
    for i; do cmp "$T/$i" "$m/dir/$i" || return; done
}
lose_layers() { cp -a "$T/v" "$T/$1" && layers "$1" | sed -n "$2" | xargs rm; } # COPY LINES

for i in 1 2 3; do head -c 1200000 /dev/urandom >"$T/$i"; done
quietly pagefs init "file://$T/v" && quietly pagefs init "file://$T/other" && on v && fill v &&
    umount_vol "$m" && quietly pagefs backup create "file://$T/v" "file://$T/backup" ||
    bail 'no volume'

# ---- put back ------------------------------------------------------------------------------------

layers v | sed -n 1p | xargs rm
says 'put back: 1.*whole again' 'a layer comes back from this machine' recover v --local "$state"

lose_layers a 1,2p
fails 1 'of another volume' 'the wrong backup is refused' recover a --from "file://$T/other"
json '[.put_back, .whole]' '[2,true]' 'layers come back from a backup' \
    recover a -j --from "file://$T/backup"
flip "$(layers a | sed -n 2p)" 500000
says 'whole again' '... also a damaged one' recover a --verify --from "file://$T/backup"
rm -r "$T/a/branches" "$T"/a/refs-*
says 'whole again' 'all but the root comes back from a copy' recover a --from "file://$T/v"
rm "$T/a/root" "$(layers a | sed -n 1p)"
json '[.put_back, .recovered, .lost]' '[1,true,[]]' 'a layer comes back without the root' \
    recover a -j --from "file://$T/backup"
ok '... intact' pagefs check --objects "file://$T/a"

# ---- the smallest loss ---------------------------------------------------------------------------

flip "$(layers a | sed -n 2p)" 700000
json .unreadable '[{"branch":"main","path":"/dir/2"}]' 'check names the one damaged file' \
    pagefs check -j "file://$T/a"
on a ,ro || bail 'no mount'
ok '... and the others can be read' has 1 3
umount_vol "$m"

lose_layers b 3p && rm -r "$T"/b/branches/1/journal && flip "$(layers backup | sed -n 3p)" 500000
tells 4 'LOST: branch main has damaged blocks .1.*pagefs check' \
    "a backup's damaged layer isn't taken unasked" recover b --from "file://$T/backup"
prints 4 'main: up to LSN.* 2 layers.*LOST' '... and without it, more is lost' recover b
prints 4 'new root' 'the branch goes back to the layers before the lost one' recover b --ignore loss
on b || bail 'no mount'
ok '... with the oldest file' has 1
ok '... and takes writes' cp "$T/2" "$T/3" "$m/dir"
umount_vol "$m"
says ': clean: ' '... and is consistent' pagefs check "file://$T/b"

# ---- from the safekeepers ------------------------------------------------------------------------

certificates && sk_make 1 "127.0.0.1:$(free_port)" && sk_start 1 --reserve 64M &&
    quietly pagefs init "file://$T/safe" && on safe ",$(sk_option)" && fill safe &&
    umount_vol "$m" || bail 'no volume with a safekeeper'
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
layers safe | sed -n 2p | xargs rm && rm -r "$T/safe/branches/1/journal"
sk_stop 1
prints 1 'nothing was changed' 'nothing is given up while the safekeeper is only silent' \
    recover safe --ignore loss
sk_start 1 --reserve 64M || bail 'no safekeeper'
json '[.put_back, .whole, .lost]' '[1,true,[]]' "the safekeeper's journal replaces a layer" \
    recover safe -j
on safe ",$(sk_option)" || bail 'no mount'
ok '... and all files are there' has 1 2 3

# ---- all objects ---------------------------------------------------------------------------------

mkdir "$T"/{nightly,restored} && quietly pagefs backup create "$m" "file://$T/nightly" &&
    cp "$T/1" "$T/4" && cp "$T/4" "$m/dir" && sync "$m/dir/4" &&
    quietly pagefs backup restore "file://$T/nightly" "file://$T/restored" || bail 'no backup'
says 'nothing is wrong' 'a restored backup is a volume of its own' recover restored --copy
ok '... and its source goes on' dd if="$T/1" of="$m/later" conv=fsync
kill9_daemon "$state" && umount_vol "$m" && rm -r "$T/safe"
json '[.recovered, .lost]' '[true,[]]' 'it replaces its lost source' recover restored -j --move
on restored ",$(sk_option)" || bail 'no mount'
ok '... with what was committed after the backup' has 1 2 3 4
prints 4 'LOST: the volume was moved' 'after that, the backup lacks commits' recover nightly --move
umount_vol "$m"

# ---- journal that no longer continues the backup -------------------------------------------------

b=$m/.pagefs/branches
commit() { dd if=/dev/urandom of="$b/$1/file" bs=1M count="$2" conv=fsync status=none; }
first_of_kid() { sk_report 1 | jq -c '[.volumes[].branches[] | select(.branch == 2).first]'; }
is_trimmed() { test "$(first_of_kid)" != "$first"; }
sk_stop 1 && sk_start 1 --reserve 64M --trim && on restored && mkdir "$b/kid" "$T/old" &&
    cp "$T/1" "$b/kid/kept" && commit kid 1 && quietly pagefs backup create "$m" "file://$T/old" &&
    first=$(first_of_kid) && commit kid 50 && wait_for 120 is_trimmed &&
    quietly pagefs branch restore kid --to kid --discard -V "$m" && commit kid 1 || bail 'no gap'
prints 4 'kid is lost.*new root' 'a branch was restored since' recover old --move --ignore loss
json '[.volumes[].branches[] | select(.branch == 3).term > 1000000]' '[true]' \
    '... its journal is sealed, too' sk_report 1
kill9_daemon "$state" && umount_vol "$m" && on old || bail 'no mount'
ok '... and its name has the state of the backup' cmp "$T/1" "$b/kid/kept"
umount_vol "$m"
done_testing
