#!/bin/bash
# tier: full
# sanitizers: address
# Damage is repaired by key and LSN, from copies whose layers have other names. While pages are
# lost, everything says so, and the backup keeps them. test_repair has the rules.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
need_mounts
need jq curl

m=$T/m backup=file://$T/backup metrics=127.0.0.1:$(free_port)
head -c 2M /dev/urandom >"$T/first"
layer_of() { # the largest
    find "$1/branches/1/layers" -type f -printf '%s %p\n' | sort -n | tail -n1 | cut -d' ' -f2-
}
gc() { quietly pagefs gc --now -V "$m"; }
# Sixteen bytes of each page, which are stored as deltas. $T/table is what the file should hold.
update() {
    local page
    for page in {0..255}; do
        printf '%16s' "$1" | dd of="$T/table" bs=1 seek=$((page * 8192)) conv=notrunc status=none
    done
    dd if="$T/table" of="$m/table" bs=8k conv=notrunc,fsync status=none
}
fill() { cp "$T/first" "$T/table" && cp "$T/table" "$m" && sync "$m/table"; }
anew() { rm -rf "$T/backup" "$1" && mkdir "$T/backup"; }
back_up() { pagefs backup create -q --ignore gone "$1" "$backup"; }
is_right() { pagefs cat -V "$1" "${2:-main}:table" | cmp - "$T/table"; }
repair() { pagefs check --repair --from "$backup" "$v"; }
attach() { mount_vol "$v" "$m" -o "branch=main,cache=direct,metrics=$metrics${1-}"; }
says_lost() { pagefs status "$m" | grep -E "PROBLEM.*branch $1 have lost pages"; }
health() { curl -s -o /dev/null -w '%{http_code}' "http://$metrics/health"; }
is_healthy() { test "$(health)" = 200; }
drop_journal() {
    head -c 40M /dev/zero | tr '\0' x >"$m/filler" && sync "$m/filler" && rm "$m/filler"
}

# ---- in a directory, after a merge ---------------------------------------------------------------

v=$T/v
anew "$v" && mkvol "$v" && attach && fill && gc && update monday && back_up "$v" &&
    echo later >"$m/other" && drop_journal && gc && umount_vol "$m" || bail 'no volume'
cp -a "$v" "$T/intact" && flip "$(layer_of "$v")" 1000000
says 'repaired.*clean' 'a backup from before the merge repairs pages that have not changed' repair
ok '... to the byte' cmp "$(layer_of "$T/intact")" "$(layer_of "$v")"

attach && update tuesday && drop_journal && gc && umount_vol "$m" && flip "$(layer_of "$v")" 1000000
tells 4 'no copy has its damaged versions.*may have changed' '... but none that have' repair

rm -r "$v" && cp -a "$T/intact" "$v" && attach && update tuesday && back_up "$v" && gc &&
    umount_vol "$m" && rm "$(layer_of "$v")" || bail 'no volume'
says 'repaired.*clean' 'a layer that is gone is made again' repair
ok '... with all updates' is_right "$v"

# ---- pages that a merge has given up -------------------------------------------------------------

anew "$v" && mkvol "$v" && attach && quietly pagefs retention --time 0 -V "$m" && fill && gc &&
    back_up "$v" && layer=$(layer_of "$v") && update monday && umount_vol "$m" &&
    flip "$layer" 1000000 && attach || bail 'no volume'
tells 0 'branch main have lost pages' 'gc says that pages are lost' \
    pagefs gc --ignore damage -V "$m"
umount_vol "$m" && attach || bail 'no mount'
ok '... and so does status, also after a restart' wait_for 30 says_lost main
is "$(health)" 503 '... and health'
for day in 1 2 3; do
    echo "$day" >"$m/other" && gc
    tells 4 'branch main have lost pages' "... and backup $day" \
        pagefs backup create --keep 0 "$v" "$backup"
done
tells 1 'had lost pages' '... and verifying it' pagefs backup verify "$backup"
tells 1 'had lost pages' '... or its generation' pagefs backup verify --generation 3 "$backup"
ok '... but not the one from before' pagefs backup verify --generation 1 "$backup"
tells 4 'had lost pages' '... and restoring it' pagefs backup restore "$backup" "$T/restored"
mkdir "$T/second"
tells 4 'have lost pages' '... and a backup of the backup' \
    pagefs backup create "$backup" "file://$T/second"
mkdir "$m/.pagefs/branches/kid" && cp -a "$T/table" "$T/monday" && update tuesday
ok 'a branch keeps the problem when its parent is overwritten' wait_for 30 says_lost kid
umount_vol "$m" && cp -a "$v" "$T/lost"

PAGEFS_FAILPOINT=repair-layers-put repair >"$T/.said" 2>&1
is $? 137 'a repair is killed'
says 'repaired.*clean' '... and repeated, from the last generation that has the pages' repair
ok '... they have the updates since' cmp "$T/monday" <(pagefs cat -V "$v" kid:table)
ok '... and later ones' is_right "$v"
ok '... and backups are whole again' back_up "$v"

v=$T/lost
cp -a "$v" "$T/kept"
attach && wait_for 30 says_lost kid && quietly pagefs branch delete -V "$m" kid || bail 'no problem'
ok 'the problem also ends with the last branch that shows the pages' wait_for 30 is_healthy
umount_vol "$m"

v=$T/kept
mkdir "$T/third" && attach && quietly pagefs snapshot create monday --of kid -V "$m" &&
    cp "$T/first" "$m/.pagefs/branches/kid/table" || bail 'no snapshot'
tells 0 'snapshot monday have lost' 'pages that only a snapshot lacks' pagefs gc --dry-run -V "$m"
tells 4 'snapshot monday have lost' '... make a backup incomplete' \
    pagefs backup create "$v" "file://$T/third"
is "$(health)" 503 '... and are a problem'
quietly pagefs branch create look --from monday -V "$m" && touch "$m/.pagefs/branches/look/new" &&
    umount_vol "$m" || bail 'no branch'
fails 4 'lost: look:/table' '... a branch of it lets a check name them' pagefs check "$v"
attach && quietly pagefs branch delete -V "$m" look && gc && ! is_healthy || bail 'no problem'
quietly pagefs snapshot delete monday -V "$m"
ok '... until it is deleted' wait_for 30 is_healthy
umount_vol "$m"

# ---- in a store ----------------------------------------------------------------------------------

store=file://$T/store
on() { # as a new machine
    state=$(mktemp -d "$T/state.XXXX")/v
    mount.pagefs "$store" "$m" </dev/null -o "branch=main,local=$state,log=$T/store.log" \
        -o "cache=direct,cache_dir=$state.cache,cache_size=64${1-}" || return
    daemon_of[$m]=$(daemon_pid "$state")
    adopt "${daemon_of[$m]}"
}
new_store() { anew "$T/store" && mkdir "$T/store" && quietly pagefs init "$store"; }
recover() { pagefs recover --from "$backup" "$@" "$store"; }
give_up_damage() {
    quietly pagefs gc --now --ignore damage -V "$m" && wait_for 30 says_lost main
}

new_store && on && fill && gc && update monday && back_up "$m" && gc && umount_vol "$m" &&
    on && rm "$(layer_of "$T/store")" || bail 'no volume'
says 'put back: 1.*whole again' 'a merged layer comes back while the volume is in use' recover
ok '... with all updates' cmp "$T/table" "$m/table"

back_up "$m" && update tuesday && umount_vol "$m" && flip "$(layer_of "$T/store")" 1000000 && on &&
    give_up_damage || bail 'no lost pages'
tells 4 'LOST: pages of files in branch main' 'a recovery that leaves pages lost says so' \
    pagefs recover "$store"
fails 1 'close the volume and repeat' 'lost pages need a new root' recover
umount_vol "$m"
says 'new root' '... which a closed volume gets' recover
ok '... with all updates' is_right "$store"
says ': clean' '... and is consistent' pagefs check "$store"

flip "$(layer_of "$T/store")" 1000000 && on && touch "$m/other" && give_up_damage ||
    bail 'no lost pages'
dd if="$T/first" of="$m/table" bs=8k conv=notrunc,fsync status=none && umount_vol "$m"
says 'nothing is wrong' 'pages that only history lacks are no loss' pagefs recover "$store"
anew "$T/none" && back_up "$store" || bail 'no backup'
says 'some versions stay lost' '... but a repair of them that fails is no success' recover
on && gc && umount_vol "$m" && rm "$T"/store/branches/1/layers/* "$T"/backup/branches/1/layers/*
tells 1 "backup can't repair them" 'a backup that was tried is not suggested' recover

# ---- from the safekeepers ------------------------------------------------------------------------

certificates && sk_make 1 "127.0.0.1:$(free_port)" && sk_start 1 --reserve 64M || bail 'no keeper'
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
new_store && on ",$(sk_option)" && fill && gc && update monday && gc && umount_vol "$m" &&
    flip "$(layer_of "$T/store")" 1000000 && on ",$(sk_option)" && touch "$m/other" &&
    give_up_damage && umount_vol "$m" || bail 'no lost pages'
json '[.put_back, .recovered, .detached]' '[1,true,false]' 'a safekeeper has the lost pages' \
    pagefs recover -j "$store"
on ",$(sk_option)" || bail 'no mount'
ok '... with all updates' cmp "$T/table" "$m/table"
umount_vol "$m"

v=$T/replicated
mkvol "$v" && attach ",$(sk_option)" && fill && update monday && drop_journal && gc &&
    umount_vol "$m" && flip "$(layer_of "$v")" 1000000 || bail 'no volume'
says 'repaired.*clean' '... also of a volume in a directory' pagefs check --repair "$v"
done_testing
