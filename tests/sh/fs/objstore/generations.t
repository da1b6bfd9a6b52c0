#!/bin/bash
# tier: full
# sanitizers: address
# A backup keeps its earlier states, and never loses a newer one to an older one.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq

v=$T/v m=$T/m backup=file://$T/backup
mkdir "$T"/{backup,secret,other}
# Each state has layers of its own, and journal after them.
put() { # TEXT [BYTES]
    mount_vol "$v" "$m" -o branch=main && head -c "${2-100000}" /dev/urandom >"$m/noise" &&
        quietly pagefs gc -V "$v" && echo "$1" >"$m/day" && umount_vol "$m"
}
day_of() { # GENERATION [STORE OPTION…]
    rm -rf "$T/r" && pagefs backup restore -q --generation "$1" "${2-$backup}" "$T/r" "${@:3}" &&
        quietly pagefs check "$T/r" && pagefs cat -V "$T/r" main:day
}
listed() { json "[.generations[] | $1]" "$2" "$3" pagefs backup list -j "$backup"; }
replaced() { # GENERATION WHEN
    local stamp=$T/backup/.generations/$1.time
    mv "$stamp"-* "$stamp-0-$(date -d "$2" +%s%N)"
}
roll_back() { rm -r "$v" && cp -a "$T/monday" "$v"; }
layers() { find "$T/backup" -name '*.delta*' | wc -l; }

mkvol "$v" && put monday && quietly pagefs branch create dev -V "$v" && cp -a "$v" "$T/monday" &&
    pagefs backup create -q "$v" "$backup" && quietly pagefs branch delete dev -V "$v" &&
    put tuesday ||
    bail 'no volume'
json .held 0 'a later state replaces the backup' pagefs backup create -j "$v" "$backup"
says '1 .*main, dev.*2 .*current' '... and both are listed' pagefs backup list "$backup"
outputs 'the earlier one is restored' monday day_of 1
outputs '... with a branch that was deleted since' monday pagefs cat -V "$T/r" dev:day
outputs '... or read in place' monday pagefs cat -V "$backup/.generations/1" dev:day
fails 1 'read-only' '... but not changed' pagefs branch create x -V "$backup/.generations/1"
outputs 'the current one has a number, too' tuesday day_of 2
fails 1 'no earlier generation 9' 'an unknown one is refused' day_of 9
find "$T/backup/branches" -type f -exec touch -d yesterday {} +
json .leaked 0 'their objects are no garbage' pagefs backup verify -j "$backup"

# ---- the source goes back ------------------------------------------------------------------------

roll_back
fails 1 'is newer than.*--force' 'an older state is refused' pagefs backup create "$v" "$backup"
quietly pagefs branch delete dev -V "$v" && put other 900000 || bail 'no mount'
tells 0 'Generation 2 .*held.*expire --generation 2' 'a longer one that has diverged is taken' \
    pagefs backup create -q "$v" "$backup"
mount_vol "$v" "$m" && pagefs backup create -q --keep 0 "$m" "$backup" && umount_vol "$m" ||
    bail 'no backup'
listed '[.number, .held]' '[[2,true],[4,false]]' 'all expire but the held one'
outputs '... which is whole' tuesday day_of 2
says '0 missing, 0 damaged' '... and is verified' pagefs backup verify --generation 2 "$backup"
ok '... until it is removed' pagefs backup expire --generation 2 "$backup"
put wednesday && pagefs backup create -q "$v" "$backup" || bail 'no backup'
outputs '... and the next backup frees its layer' 1 layers
listed .number '[5]' 'the backup remembers its rule'
roll_back
json .held 5 'force keeps the newer state' pagefs backup create -j --force --keep 2d "$v" "$backup"

rm -r "$v" && pagefs backup restore -q "$backup" "$T/restored" && v=$T/restored && put thursday ||
    bail 'no restore'
json .held 0 'a restored volume continues its backup' pagefs backup create -j "$v" "$backup"
replaced 5 '1 year ago' && replaced 6 '1 year ago'
put friday && pagefs backup create -q "$v" "$backup" || bail 'no backup'
listed .number '[5,6,7,8]' 'a jump of the clock expires nothing'
touch -d '1 week ago' "$T"/backup/.generations/* && replaced 7 '30 hours ago' &&
    pagefs backup create -q "$v" "$backup"
listed .number '[5,7,8,9]' 'generations expire by age'

# ---- the backup is damaged, or written to --------------------------------------------------------

flip "$T/backup/.generations/7" 100 && flip "$T/backup/.generations/last" 60 &&
    flip "$T"/backup/branches/1/manifest-* 100
tells 0 'no space is freed' 'damage in a backup does not stop the next' \
    pagefs backup create "$v" "$backup"
listed 'select(.damaged).number' '[7]' '... and is listed'
outputs '... the new one is whole' friday day_of 10
flip "$T/backup/.generations/7" 100
ok 'the backup is collected as a volume' pagefs gc --now -V "$backup"
flip "$T/backup/root" 60
outputs '... and loses its root, but no generation' thursday day_of 7
rm "$T/backup/root"
json .sequence 11 '... whose numbers are not used again' pagefs backup create -j "$v" "$backup"

head -c 32 /dev/urandom >"$T/key" && chmod 600 "$T/key"
key=(-o "key_file=$T/key") secret=file://$T/secret
quietly pagefs objstore key create "$secret" "${key[@]}" &&
    pagefs backup create -q "$v" "$secret" "${key[@]}" &&
    pagefs backup create -q "$T/monday" "$secret" "${key[@]}" 2>"$T/.said" ||
    bail 'no encrypted backup'
outputs 'an encrypted backup has generations' friday day_of 1 "$secret" "${key[@]}"
ok '... which go to other stores' \
    pagefs backup restore -f "key_file=$T/key" --generation 1 "$secret" "file://$T/other"

put saturday && pagefs backup create -q "$v" "$backup" &&
    pagefs backup create -q "$backup" "file://$T/other" &&
    layer=$(cd "$T/other" && find . -name '*.delta' | sort | tail -n1) && rm "$T/other/$layer" &&
    flip "$T/backup/$layer" 5000 || bail 'no second backup'
fails 1 'has lost objects' 'a backup that is not whole' \
    pagefs backup create --keep 0 "$backup" "file://$T/other"
outputs '... lets no generation expire' friday day_of 1 "file://$T/other"
flip "$T/backup/$layer" 5000
json .resent 1 '... until its source has the layer' \
    pagefs backup create -j "$backup" "file://$T/other"

# ---- a bucket is rolled back, and the history that would show it has expired ---------------------

mkdir "$T/bucket" "$T/last" && quietly mkfs.pagefs "file://$T/bucket" || bail 'no bucket'
v=file://$T/bucket backup=file://$T/last
put_and_forget() { # TEXT BYTES
    rm -rf "$T/local" && mount.pagefs "$v" "$m" -o "branch=main,local=$T/local" || return
    daemon_of[$m]=$(daemon_pid "$T/local") && adopt "${daemon_of[$m]}"
    head -c "$2" /dev/urandom >"$m/noise" && echo "$1" >"$m/day" &&
        quietly pagefs retention --time 0 -V "$m" && quietly pagefs gc -V "$m" && umount_vol "$m"
}
put_and_forget monday 1000 && pagefs backup create -q "$v" "$backup" &&
    cp -a "$T/bucket" "$T/before" &&
    put_and_forget tuesday 1000 || bail 'no backup'
json .held 0 'a source without history continues its backup' pagefs backup create -j "$v" "$backup"
find "$T/bucket" -mindepth 1 -delete && cp -a "$T/before/." "$T/bucket" &&
    put_and_forget other 900000 || bail 'no rollback'
json .held 2 '... but not after a rollback' pagefs backup create -j "$v" "$backup"
outputs '... whose loss stays in the backup' tuesday day_of 2

back_up_read_only() {
    without_mounts sh -c "mount -o bind,ro '$T/bucket' '$T/bucket' &&
        pagefs backup create -j '$v' '$backup'"
}
put_and_forget wednesday 1000 && quietly back_up_read_only || bail 'no backup'
json .held 0 'a read-only source continues its backup while its history proves it' back_up_read_only
put_and_forget thursday 1000 || bail 'no commit'
json '.held > 0' true '... and otherwise the earlier state is held' back_up_read_only
done_testing
