#!/bin/bash
# tier: full
# sanitizers: address
# A bit is flipped in each region of a layer. Reads, merges, backups and recovery go on, and lose
# only the pages of that block; a backup brings those back.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need jq python3

v=$T/v m=$T/m copy=$T/copy backup=file://$T/backup store=file://$T/store
head -c 1000000 /dev/urandom >"$T/big"
mkdir "$T/backup" && mkvol "$v" && mount_vol "$v" "$m" -o branch=main && cp "$T/big" "$m" &&
    echo old >"$m/orders" && quietly pagefs gc -V "$v" && echo new >>"$m/orders" &&
    quietly pagefs branch create dev -V "$v" && umount_vol "$m" &&
    pagefs backup create -q "$v" "$backup" || bail 'no volume'

layer_of() { find "$1/branches/1/layers" -type f; }
damaged() { rm -rf "$2" && cp -a "$1" "$2" && flip "$(layer_of "$2")" "$3"; } # FROM TO OFFSET
is_whole() { quietly pagefs check "$1" && pagefs cat -V "$1" dev:big | cmp - "$T/big"; }
loses_a_block() { json '[.lost[] | .path, .bytes]' '["/big",32768]' "$2" pagefs check -j "$1"; }
back_up_anew() {
    rm -rf "$T/store" && mkdir "$T/store" &&
        pagefs backup create --ignore gone "$1" "$store" "${@:2}"
}

size=$(stat -c %s "$(layer_of "$v")")
for place in header:20 index:$((size - 600)) filter:$((size - 150)) footer:$((size - 100)); do
    region=${place%:*} at=${place#*:}
    damaged "$v" "$copy" "$at" && mount_vol "$copy" "$m" -o branch=main || bail "$region: no mount"
    ok "$region: all can be read" cmp "$T/big" "$m/big"
    umount_vol "$m"
    prints 4 "$region at offset" '... check finds it' pagefs check "$copy"
    quietly back_up_anew "$copy"
    ok '... a backup is intact' cmp "$(layer_of "$v")" "$(layer_of "$T/store")"
    says 'repaired.*clean' '... it is rebuilt' pagefs check --repair "$copy"
    flip "$(layer_of "$T/store")" "$at"
    says 'whole again' '... also in a store' pagefs recover --verify "$store"
    flip "$(layer_of "$copy")" "$at" && quietly pagefs gc --ignore damage -V "$copy"
    ok '... and by a merge' is_whole "$copy"
done

# ---- a block, in a directory ---------------------------------------------------------------------

damaged "$v" "$copy" 500000
loses_a_block "$copy" 'check names the pages of a damaged block'
tells 4 'Backed up.*damaged blocks \(1\)' 'a backup goes on' back_up_anew "$copy"
says 'incomplete' '... and knows what it lacks' pagefs backup verify "$store"
tells 4 'damaged blocks \(1\)' '... so does a restore' pagefs backup restore "$store" "$T/restored"
loses_a_block "$T/restored" '... which has all else'
tells 4 'damaged blocks \(1\)' '... and each later backup' pagefs backup create "$copy" "$store"
for source in "$v" "$backup"; do
    back_up_anew "$copy" -q 2>"$T/.said"
    ok 'a source that has the block again' pagefs backup create --force "$source" "$store"
    ok '... completes the layer' cmp "$(layer_of "$v")" "$(layer_of "$T/store")"
done
damaged "$T/backup" "$T/store" 200000
says 'repaired.*clean' 'a backup with other damage repairs it' \
    pagefs check --repair --from "$store" "$T/restored"
ok '... to the byte' is_whole "$T/restored"

fails 1 'still needed' 'a dry run warns of the loss' pagefs gc --dry-run -V "$copy"
before=$(layer_of "$copy")
fails 1 'gc --ignore damage' 'gc gives up nothing without consent' pagefs gc -V "$copy"
ok '... so the layer stays' test -e "$before"
ok 'with consent, a merge goes on' pagefs gc --ignore damage -V "$copy"
loses_a_block "$copy" '... and loses no more'
mount_vol "$copy" "$m" -o branch=main || bail 'no mount'
fails 2 'Input/output error' '... the pages give EIO' cmp "$T/big" "$m/big"
ok '... until they are overwritten' dd if="$T/big" of="$m/big" bs=8k conv=notrunc
umount_vol "$m"
says ': clean' '... and all is well' pagefs check "$copy"

# The last block has time marks, too, by which history expires.
damaged "$v" "$copy" $((size - 3000)) && mount_vol "$copy" "$m" -o branch=main || bail 'no mount'
ok 'without its time marks, a volume is written to' rm "$m/big" "$m/orders"
ok '... and merged' pagefs gc --ignore damage -V "$copy"
has_expired() {
    touch "$m" && pagefs gc -V "$copy" && test -z "$(find "$copy" -name '*.delta' -size +99k)"
}
quietly pagefs branch delete dev -V "$copy" && quietly pagefs retention -t 1s -V "$copy"
ok '... and its history expires' wait_for 60 has_expired
umount_vol "$m"

# ---- a block, in a store -------------------------------------------------------------------------

cp "$(layer_of "$T/store")" "$T/before"
prints 4 'LOST: branch main has damaged blocks' 'recover asks' pagefs recover --verify "$store"
ok '... and changes nothing' cmp "$T/before" "$(layer_of "$T/store")"
prints 4 'new root' '... then gives the block up' pagefs recover --verify --accept-loss "$store"
loses_a_block "$store" '... and only that'
outputs '... later commits and branches stay' $'old\nnew' pagefs cat -V "$store" dev:orders
says '0 damaged' '... it is no longer a fault' pagefs check --objects "$store"
says 'put back: 1' '... and can still be repaired' pagefs recover --verify --from "$backup" "$store"
ok '... to the byte' is_whole "$store"

head -c 32 /dev/urandom >"$T/key" && chmod 600 "$T/key" && mkdir "$T/secret"
quietly pagefs objstore key create "file://$T/secret" -o "key_file=$T/key" &&
    pagefs backup create -q "$v" "file://$T/secret" -o "key_file=$T/key" ||
    bail 'no encrypted backup'
flip "$(layer_of "$T/secret")" 500000
tells 4 'damaged blocks \([23]\)' 'an encrypted store loses the blocks in 64 KiB' \
    pagefs backup restore "file://$T/secret" "$T/decrypted" -o "key_file=$T/key"

# ---- a block of inodes, or of names --------------------------------------------------------------

v=$T/many
mkvol "$v" && mount_vol "$v" "$m" -o branch=main && mkdir "$m/dir" && echo old >"$m/orders" &&
    python3 - "$m/dir" <<'PYTHON' || bail 'no files'
import os, random, sys
os.chdir(sys.argv[1])
random.seed(1)
def noise(n):
    return random.randbytes(n).replace(b"/", b".").replace(b"\0", b".")
for i in range(600):
    os.symlink(noise(2000), noise(250))
PYTHON
quietly pagefs gc -V "$v" && echo new >>"$m/orders" && umount_vol "$m" || bail 'no layer'
size=$(stat -c %s "$(layer_of "$v")")
for place in inodes:600000 names:$((size - 70000)); do
    damaged "$v" "$copy" "${place#*:}"
    tells 4 'damaged blocks \(1\)' "${place%:*}: a backup goes on" back_up_anew "$copy"
    quietly back_up_anew "$v" && flip "$(layer_of "$T/store")" "${place#*:}"
    prints 4 'new root' '... and a recovery' pagefs recover --verify --accept-loss "$store"
    rm -r "$copy" && pagefs backup restore -q "$store" "$copy" 2>"$T/.said"
    mount_vol "$copy" "$m" -o branch=main && echo newer >>"$m/orders" || bail 'no mount'
    outputs '... with the later commits' $'old\nnew\nnewer' cat "$m/orders"
    fails 1 'Input/output error' '... what is lost gives EIO' find "$m/dir" -size +1M
    quietly pagefs branch create dev -V "$copy" && echo dev >"$m/.pagefs/branches/dev/orders"
    ok '... merges go around it' pagefs gc -V "$copy"
    like "$(pagefs status -j "$copy")" "can't be merged" '... which is reported'
    says delta '... other branches are merged' ls "$copy/branches/2/layers"
    umount_vol "$m" && quietly back_up_anew "$v"
    says 'repaired.*clean' '... until a repair' pagefs check --repair --from "$store" "$copy"
done

# ---- Postgres ------------------------------------------------------------------------------------

v=$T/pg port=$(free_port)
mkvol "$v" && mount_vol "$v" "$m" -o branch=main && pg_init "$m/data" -N --wal-segsize=1 &&
    pg_start "$m/data" "$port" && sql "$port" 'create table t (i int primary key)' &&
    file=$(sql "$port" "select pg_relation_filepath('t_pkey')") && pg_stop "$m/data" ||
    bail 'no cluster'
# Noise isn't compressed, so the text in it can be found in the layer.
{ head -c 500000 "$T/big" && echo 'the place to damage' && cat "$T/big"; } >"$m/data/$file"
umount_vol "$m" && quietly pagefs gc -V "$v"
IFS=: read -r layer at _ < <(grep -Hrabo 'the place to damage' "$v/branches/1/layers")
flip "$layer" "$at"
fails 4 "$file: .*blocks [56][0-9] to 6[0-9] of index t_pkey of table public.t of database" \
    'check names the index and its blocks' pagefs check "$v"
done_testing
