#!/bin/bash
# tier: integration
# sanitizers: address
# Objects of a volume are lost: its root, its catalog, layers, journal. What is left is made a
# volume again, and says how far it goes.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../radosgw.sh"
need_mounts
need jq sha256sum

m=$T/m
small=flush_journal=1,memtable=1

# sums DIR: names and bytes of all files of a state.
sums() {
    (cd "$1" && find . -path ./.pagefs -prune -o -type f -print0 | sort -z | xargs -0 sha256sum)
}

# take_sums: of all states that the volume has.
take_sums() {
    local state
    for state in "$m"/branches/* "$m"/snapshots/*; do
        echo "${state#"$m"/}"
        sums "$state" || return
    done
}

# on_copy NAME: from now on the volume is a copy of the store as it was when it was whole.
on_copy() {
    s=file://$T/$1
    cp -a "$T/store" "$T/$1"
    cd "$T/$1" || bail "$1"
}

# same MACHINE: mounted there, each state is as it was.
same() {
    on "$1" "$m" || return
    take_sums >"$T/sums.$1"
    ls "$m/snapshots" "$m/branches" >>"$T/sums.$1"
    umount_vol "$m"
    diff "$T/sums" "$T/sums.$1"
}

# lsn_of BRANCH: up to where it is recovered, as the last answer says.
lsn_of() { jq -r --arg name "$1" '.branches[] | select(.branch == $name).lsn' <<<"$out"; }

# ---- a volume with a past ------------------------------------------------------------------------

ok 'made to keep its journal' mkfs.pagefs --keep-journal "$s"
on a "$m" -o "$small" || bail 'no mount'
for i in 1 2 3; do
    head -c 1500000 /dev/urandom >"$m/branches/main/$i" && sync "$m/branches/main/$i"
    seq "$i" 100000 >"$m/branches/main/again" && sync "$m/branches/main/again"
    wait_for 60 sent "$T/a" || bail 'nothing is sent'
    mkdir "$m/snapshots/then$i" || bail 'no snapshot'
done
rm "$m/branches/main/2"
pagefs -V "$T/a" branch create dev --from then2 >/dev/null || bail 'no branch'
echo dev >"$m/branches/dev/dev"
pagefs -V "$T/a" branch create sub --from dev >/dev/null || bail 'no branch of a branch'
echo sub >"$m/branches/sub/sub" && rm "$m/branches/sub/1"
wait_for 60 sent "$T/a" || bail 'nothing is sent'
take_sums >"$T/sums"
ls "$m/snapshots" "$m/branches" >>"$T/sums"
umount_vol "$m"
mkdir "$T/store/others" && touch -d '2 days ago' "$T/store/others/file"
ok 'each object is right' pagefs check --objects "$T/a"
is "$(pagefs check --objects --json "$T/a" | jq .leaked)" 0 '... and none is leaked'
says 'nothing is wrong' 'there is nothing to recover' pagefs recover "$s"
is "$(find "$T/store" -name '*.delta' | wc -l | grep -c '^0$')" 0 'there are layers'

# ---- the root ------------------------------------------------------------------------------------

on_copy no_root
rm root
prints 1 "lost its object 'root'" 'without its root nobody mounts it' on b "$m"
like "$(tail -n1 "$T/b.log")" "lost its object 'root'.*pagefs recover $s" \
    '... and is told what helps'
says 'nothing was changed' 'what would be recovered' pagefs recover -n "$s"
not_ok '... nothing was made' test -e root
says 'new root' 'it gets another one' pagefs recover "$s"
ok '... and all is as it was' same b
ok '... also after a collection' pagefs -V "$T/b" gc --now
ok '... and on another machine' same c

on_copy bad_root
printf X | dd of=root bs=1 seek=200 conv=notrunc status=none
says 'new root' 'a damaged root is replaced' pagefs recover "$s"
ok '... and all is as it was' same d

# ---- journal alone -------------------------------------------------------------------------------

on_copy journal
rm -r root branches/*/manifest-* branches/*/layers
says 'new root' 'of the journal alone' pagefs recover "$s"
ok '... all is as it was' same e
ok '... and goes on' on e "$m" -o "$small"
echo more >"$m/branches/main/more"
umount_vol "$m"
ok '... with all objects' pagefs check --objects "$T/e"

# ---- some of it ----------------------------------------------------------------------------------

on_copy layer
rm "$(named . | grep -m1 delta)"
says 'new root' 'a layer is missing, but the journal is there' pagefs recover "$s"
ok '... and all is as it was' same f

kept() { find . -path '*/journal/*' | wc -l; }
before=$(kept)
ok '... the journal need not stay' pagefs -V "$T/f" retention --drop-journal
ok '... a collection removes it' pagefs -V "$T/f" gc --now
is "$(($(kept) < before))" 1 '... all that layers have'
ok '... the rest is whole' pagefs check --objects "$T/f"

on_copy catalog
rm refs-*
prints 4 'no catalog.*--ignore loss' 'without a catalog' pagefs recover "$s"
prints 4 'new root' '... main is left' pagefs recover --ignore loss "$s"
on g "$m" || fail 'it is mounted'
is "$(ls "$m/branches") $(sums "$m/branches/main")" "main $(
    sed -n '/^branches.main$/,/^[bs].*[^0-9]$/p' "$T/sums" | grep '  ')" '... as it was'
umount_vol "$m"

on_copy gap
rm -r root* branches/*/manifest-* branches/*/layers
find branches -regex '.*/journal/[^-]*-[^-]*' -delete # the pieces of tails are a second copy
# Where pieces meet that no other covers.
mapfile -t seams < <(cd branches/1/journal && printf '%s\n' * |
    awk -F- '$1 "" == end { print $1 } $2 "" > end { end = $2 "" }')
seam=${seams[${#seams[@]} / 2]}
rm branches/1/journal/"$seam"-*
run pagefs recover -j "$s"
is "$code $(jq -c '[.recovered, (.lost | length > 0)]' <<<"$out")" '4 [false,true]' \
    'a piece of the journal is missing: nothing is changed'
not_ok '... there is no root' test -e root
is "$(lsn16 "$(lsn_of main)")" "$seam" '... it says how far it would come'
run pagefs recover --ignore loss "$s"
like "$code $out" '^4 .*main reached at least.*new root' 'if that will do there is a root'
on h "$m" || fail 'it is mounted'
is "$(sha256sum <"$m/branches/main/1")" "$(grep -m1 '/1$' "$T/sums" | cut -d' ' -f1)  -" \
    '... what came before is there'
umount_vol "$m"

# ---- somebody writes to it -----------------------------------------------------------------------

on_copy killed
on i "$m" -o "$small" || bail 'no mount'
seq 100000 >"$m/branches/main/last" && sync "$m/branches/main/last"
wait_for 60 sent "$T/i" || fail 'it is sent'
kill9_daemon "$T/i"
umount_vol "$m"
rm root
fails 1 'in use' 'who was killed may live' pagefs recover "$s"
says 'new root' '... he is put out' pagefs recover --takeover "$s"
on j "$m" -o "$small" || bail 'no mount'
is "$(sha256sum <"$m/branches/main/last")" "$(seq 100000 | sha256sum)" \
    '... what he had sent is there'
rm root
says 'new root' 'while the volume is written to' pagefs recover --takeover "$s"
fenced() { ! { echo x >"$m/branches/main/x"; } 2>/dev/null; }
ok '... the writer is fenced' wait_for 20 fenced
umount_vol "$m"
ok '... and it can be mounted' on k "$m"
umount_vol "$m"

on_copy back
on l "$m" -o "$small,journal_upload_interval=600" || bail 'no mount'
seq 100000 >"$m/branches/main/last" && sync "$m/branches/main/last"
kill9_daemon "$T/l"
umount_vol "$m"
rm root
says 'continues' 'the machine that was killed comes back' pagefs recover --local "$T/l" "$s"
on l "$m" || fail 'it mounts the volume'
is "$(sha256sum <"$m/branches/main/last")" "$(seq 100000 | sha256sum)" \
    '... and has what it had never sent'
umount_vol "$m"

# ---- what can't be ------------------------------------------------------------------------------

on_copy no_volume
rm root volume
fails 1 'Put back a copy' 'the volume file is missing' pagefs recover "$s"
cp "$T/a/volume" .
says 'new root' '... each machine has it' pagefs recover "$s"
mkdir "$T/empty"
fails 1 'no volume' 'an empty store' pagefs recover "file://$T/empty"
fails 2 'one store' 'no store' pagefs recover "$T/a"

# ---- on S3 --------------------------------------------------------------------------------------

if ! command -v radosgw >/dev/null || test -n "${PAGEFS_TEST_S3_ENDPOINT-}"; then
    skip 'the same on S3' 'there is no store of our own'
    done_testing
fi
need_s3
export AWS_ENDPOINT_URL_S3=$s3_endpoint
s=s3://$s3_bucket/recover
pagefs init -q --keep-journal "$s" || bail 'no volume'
on r "$m" -o "store_endpoint=$s3_endpoint" || bail 'no mount'
seq 100000 >"$m/branches/main/file"
umount_vol "$m"
lose_object() {
    curl -sSf -X DELETE --aws-sigv4 aws:amz:us-east-1:s3 \
        -u "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H "x-amz-content-sha256: $(sha256sum </dev/null | cut -d' ' -f1)" \
        "$s3_endpoint/$s3_bucket/recover/$1"
}
ok 'on S3 the root is lost' lose_object root
prints 1 "lost its object 'root'" '... nobody mounts it' on r "$m"
says 'new root' '... it gets another one, where this machine knows it to be' \
    env -u AWS_ENDPOINT_URL_S3 pagefs recover --local "$T/r" "$s"
on r "$m" || fail 'it is mounted'
is "$(sha256sum <"$m/branches/main/file")" "$(seq 100000 | sha256sum)" '... and has all of it'
umount_vol "$m"

done_testing
