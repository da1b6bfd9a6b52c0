#!/bin/bash
# tier: integration
# sanitizers: yes
# pagefs backup: a volume in object storage, and a volume again. What is in it, what is sent once
# more and what not, whatever is interrupted or damaged.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../radosgw.sh"
need_mounts
need jq python3 ss
tools=$(cd "$(dirname "$0")/../../../tools" && pwd)
v=$T/v m=$T/m s=file://$T/store
mkdir "$T/store"


# ---- a volume with a past ------------------------------------------------------------------------

mkvol "$v" || bail 'no volume'
mount_vol "$v" "$m" -o memtable=1,flush_journal=4 || bail 'no mount'
main=$m/branches/main
seq 1 300000 >"$main/old" && sync "$main/old"
mkdir "$m/snapshots/then" "$m/branches/dev"
seq 1 200000 >"$m/branches/dev/of-dev"
seq 7 250000 >"$main/old"
mkdir "$main/d" && ln -s d "$main/l" && echo x >"$main/d/file" && chmod 640 "$main/d/file"
sync "$main/d/file"
at=$(pagefs branch list -j -V "$v" | jq -r '.branches[] | select(.name == "main") | .head')

# state DIR: what is to be the same
state() {
    (cd "$1" && find branches snapshots/then -type f -print0 | sort -z | xargs -0 sha256sum &&
        find branches -printf '%P %m %y %s %l\n' | sort)
}
umount_vol "$m"
mount_vol "$v" "$m" -o memtable=1,flush_journal=4 || bail 'no mount'

# ---- there and back ------------------------------------------------------------------------------

fails 2 'operand is missing' 'one operand' pagefs backup restore "$s"
fails 2 "isn't a place for backups" 'two volumes' pagefs backup create "$v" "$T/other"
fails 1 'holds no volume' 'two stores, and nothing there' pagefs backup create "$s" "$s"
fails 1 'holds no volume' 'no backup there' pagefs backup restore "$s" "$T/r"
fails 1 'No such file' 'no volume' pagefs backup create "$T/none" "$s"

run pagefs backup create "$v" "$s"
is "$code" 0 'a mounted volume is backed up'
like "$out" "Backed up $v, with 2 branches, as generation 1; .* sent" '... and it is said'
state "$m" >"$T/state"
ok 'it is made a volume' pagefs backup restore "$s" "$T/r"
ok '... which is whole' pagefs check "$T/r"
mount_vol "$T/r" "$T/rm" || bail 'no mount of what was restored'
is "$(state "$T/rm")" "$(<"$T/state")" '... with all that is in it'
is "$(sha256sum <"$T/rm/snapshots/main@${at/\//-}/old")" "$(sha256sum <"$main/old")" \
    '... and its past'
echo more >"$T/rm/branches/main/more" && sync "$T/rm/branches/main/more"
ok 'it is written to' test "$(cat "$T/rm/branches/main/more")" = more
umount_vol "$T/rm"
ok '... and whole after it' pagefs check "$T/r"
fails 1 'already' 'not over a volume' pagefs backup restore "$s" "$T/r"
mkdir "$T/full" && touch "$T/full/x"
fails 1 "holds 'x' already" 'nor among other things' pagefs backup restore "$s" "$T/full"

# ---- two at once ---------------------------------------------------------------------------------

mkdir "$T/twice"
pagefs backup create "$v" "file://$T/twice" >"$T/first" 2>&1 &
sender=$!
run pagefs backup create "$v" "file://$T/twice"
wait "$sender"
ok 'two first backups to one place: one is made' test $((code + $?)) -le 1
# The last: it tried to take the root while the first one was replacing that.
like "$out$err$(<"$T/first")" \
    "as generation 2|isn't valid, because another|root: it has been changed" \
    '... and the other one is told'
ok '... which is whole' pagefs check --objects "file://$T/twice"
rm -rf "$T/twice"

# ---- once more -----------------------------------------------------------------------------------

# A merge that is under way may make other layers meanwhile.
nothing_new() { pagefs backup create -j "$v" "$s" | jq -e '.layers_copied + .journal_copied == 0'; }
ok 'once more: nothing is sent that is there' wait_for 60 nothing_new
seq 1 100000 >"$main/new"
is "$(json_of '.bytes_copied + .journal_copied > 0' pagefs backup create "$v" "$s")" true \
    '... but what is new'
umount_vol "$m"
rmdir_branch() { pagefs branch delete dev -V "$v" && pagefs snapshot delete "then" -V "$v"; }
ok 'something is let go of' rmdir_branch
ok '... and collected' pagefs retention -t 0 -V "$v"
pagefs gc -V "$v" >"$T/.said" || fail 'gc'
before=$(du -s "$T/store" | cut -f1)
ok 'an unmounted volume is backed up' pagefs backup create -q --keep 0 "$v" "$s"
ok '... and what it let go of goes there' test "$(du -s "$T/store" | cut -f1)" -lt "$before"
is "$(find "$T/store" -name 'manifest-*' | wc -l) $(find "$T/store" -name 'refs-*' | wc -l)" '1 1' \
    '... nothing of before is left'
rm -rf "$T/r"
ok '... it is a volume' pagefs backup restore "$s" "$T/r"
ok '... that is whole' pagefs check "$T/r"

mkvol "$T/w" || bail 'no volume'
fails 1 'holds a volume already' 'not over the backup of another' pagefs backup create "$T/w" "$s"
mkdir "$T/other" && touch "$T/other/thing"
fails 1 "something else \('thing'\)" 'nor among other objects' \
    pagefs backup create "$T/w" "file://$T/other"

# Two restores of one backup that have gone on apart don't take each other's layers for their own.
apart() {
    mount_vol "$1" "$T/am" -o branch=main && head -c 3000000 /dev/urandom >"$T/am/apart" &&
        sha256sum <"$T/am/apart" >"$1.sum" && umount_vol "$T/am"
}
ok 'made a volume twice' pagefs backup restore "$s" "$T/a" &&
    pagefs backup restore "$s" "$T/b" >"$T/.said"
apart "$T/a" && apart "$T/b" || fail 'both go on'
pagefs backup create -q "$T/a" "$s" && pagefs backup create -q "$T/b" "$s" ||
    fail 'both are backed up'
ok '... backed up to one place, it is the last one' pagefs backup restore "$s" "$T/ab"
mount_vol "$T/ab" "$T/am" -o branch=main || bail 'no mount'
is "$(sha256sum <"$T/am/apart")" "$(<"$T/b.sum")" '... and nothing of the other'
umount_vol "$T/am"
ok '... whole' pagefs check "$T/ab"
rm -rf "$T/a" "$T/b" "$T/ab"
pagefs backup create -q "$v" "$s" || fail 'backed up'

# A head lies behind its last record by some padding after each mount: what is named there is found.
for _ in 1 2 3; do
    mount_vol "$v" "$m" || bail 'no mount'
    umount_vol "$m"
done
pagefs snapshot create padded -V "$v" >"$T/.said" && pagefs branch create on-padding -V "$v" \
    >"$T/.said" || fail 'a snapshot and a branch of a head'
pagefs backup create -q "$v" "$s" || fail 'backed up'
rm -rf "$T/p"
ok 'a snapshot and a branch of a head behind padding are backed up' \
    pagefs backup restore -q "$s" "$T/p"
ok '... which can be opened' pagefs check "$T/p"
mount_vol "$T/p" "$T/am" || bail 'no mount'
is "$(sha256sum <"$T/am/snapshots/padded/new")" "$(sha256sum <"$T/am/branches/main/new")" \
    '... and read'
ok '... and written' touch "$T/am/branches/on-padding/x"
umount_vol "$T/am"
rm -rf "$T/p"

# ---- encrypted -----------------------------------------------------------------------------------

head -c 32 /dev/urandom >"$T/key" && chmod 600 "$T/key"
mkdir "$T/secret"
ok 'an encrypted store' pagefs objstore key create "file://$T/secret" -o "key_file=$T/key"
mount_vol "$v" "$m" -o branch=main || bail 'no mount'
echo 'what nobody is to read' >"$m/secret"
cd "$T" || exit
ok '... takes the backup of a mounted volume, by paths of here' \
    pagefs backup create "$v" file://secret -o key_file=key
cd / || exit
umount_vol "$m"
not_ok '... in which nobody reads it' grep -rl 'what nobody' "$T/secret"
fails 1 'key' '... without the key it is not used' pagefs backup restore "file://$T/secret" "$T/e"
ok '... with it it is a volume' pagefs backup restore -o "key_file=$T/key" "file://$T/secret" "$T/e"
ok '... that is whole' pagefs check "$T/e"
rm -rf "$T/e" "$T/secret"

# ---- from store to store -------------------------------------------------------------------------

mkdir "$T/store3"
ok 'from one store to another' pagefs backup create "$s" "file://$T/store3"
is "$(json_of '[.layers_copied, .journal_copied]' \
    pagefs backup create "$s" "file://$T/store3")" '[0,0]' \
    '... once more: nothing is sent that is there'
rm -rf "$T/r"
ok '... and it is a volume' pagefs backup restore -q "file://$T/store3" "$T/r"
ok '... that is whole' pagefs check "$T/r"
rm -rf "$T/store3"

# ---- read while it is replaced -------------------------------------------------------------------

mount.pagefs "$s" "$T/am" -o "ro,branch=main,local=$T/reader,cache_dir=$T/cold,cache_size=64" \
    2>"$T/.said" || bail "no mount of the backup: $(<"$T/.said")"
daemon_of[$T/am]=$(daemon_pid "$T/reader")
adopt "${daemon_of[$T/am]}"
says_so() { ls "$T/store/readers/"* >/dev/null 2>&1; }
ok 'who reads a backup says so' says_so
mount_vol "$T/r" "$T/rm" -o ro,branch=main || bail 'no mount of what was restored'
was=$(cat "$T/rm/new" "$T/rm/old" | sha256sum)
umount_vol "$T/rm"
pagefs gc -V "$v" >"$T/.said" && pagefs backup create -q "$v" "$s" ||
    fail 'collected, and backed up again'
is "$(cat "$T/am/new" "$T/am/old" | sha256sum)" "$was" '... and goes on to read it'
umount_vol "$T/am"
# Its process ends in the background, and until then nothing that it may read is removed.
says_no_more() { ! says_so; }
wait_for 60 says_no_more

# ---- interrupted ---------------------------------------------------------------------------------

# changed N: a volume that is another one
changed() {
    mount_vol "$v" "$m" -o branch=main || bail 'no mount'
    seq 1 "$1" >"$m/new"
    sum=$(sha256sum <"$m/new")
    umount_vol "$m"
}
# is_in_backup SUM NAME
is_in_backup() {
    rm -rf "$T/r"
    pagefs backup restore -q "$s" "$T/r" || { fail "$2" && return; }
    mount_vol "$T/r" "$T/rm" -o ro,branch=main || bail 'no mount of what was restored'
    is "$(sha256sum <"$T/rm/new")" "$1" "$2"
    umount_vol "$T/rm"
}
changed 1000
pagefs backup create -q "$v" "$s" || fail 'backed up'
was=$sum
changed 2000
run env PAGEFS_FAILPOINT=publish-begins pagefs backup create "$v" "$s"
is "$code" 137 'killed before it counts'
is_in_backup "$was" '... the one before does'
run env PAGEFS_FAILPOINT=published pagefs backup create "$v" "$s"
is "$code" 137 'killed when it counts, before the old one goes'
is_in_backup "$sum" '... it is there'
ok 'the next one cleans up' pagefs backup create -q "$v" "$s"
is "$(find "$T/store" -name 'manifest-*' | wc -l)" 1 '... after both'
is_in_backup "$sum" '... and it is there'
for step in clone-layers-fetched clone-refs-written; do
    rm -rf "$T/r"
    run env PAGEFS_FAILPOINT=$step pagefs backup restore "$s" "$T/r"
    is "$code" 137 "$step: killed on the way back"
    fails 8 'not a pagefs volume' '... which is no volume yet' pagefs check "$T/r"
    ok '... it is gone on with' pagefs backup restore -q "$s" "$T/r"
    ok '... and whole' pagefs check "$T/r"
done

# ---- damaged -------------------------------------------------------------------------------------

# A new backup has no layers that only earlier generations need.
rm -r "$T/store" && mkdir "$T/store" && pagefs backup create -q --ignore gone "$v" "$s" ||
    bail 'no backup'
layer=$(find "$T/store" -name '*.delta' -size +0 | sort | head -n1)
cp "$layer" "$T/good"
rm -rf "$T/r"
flip "$layer" 100
fails 1 'layers/.*(checksum|block|damaged)' 'a damaged layer is found' \
    pagefs backup restore "$s" "$T/r"
ok '... and no volume is made' test ! -e "$T/r/volume"
rm "$layer"
fails 1 'is missing, though the volume refers to it' 'a missing one' \
    pagefs backup restore "$s" "$T/r"
cp "$T/good" "$layer"
ok '... mended: it goes on' pagefs backup restore -q "$s" "$T/r"
flip "$T/store/root" 60
fails 1 'root' 'damage in what names all' pagefs backup restore "$s" "$T/r2"
layer=$(find "$v/branches/1/layers" -name '*.delta' | sort | head -n1)
flip "$layer" 100
mkdir "$T/store2"
fails 1 'layers/' 'a volume with damaged inodes is not backed up' \
    pagefs backup create "$v" "file://$T/store2"
ok '... no backup is made' test ! -e "$T/store2/root"

# ---- a real store --------------------------------------------------------------------------------

need_s3
export AWS_ENDPOINT_URL_S3=$s3_endpoint
s=s3://$s3_bucket/backups/one
ok 'S3: backed up' pagefs backup create "$T/r" "$s"
is "$(json_of '[.sequence, .layers_copied]' \
    pagefs backup create "$T/r" "$s")" '[2,0]' '... once more'
rm -rf "$T/r3"
ok '... and back' pagefs backup restore "$s" "$T/r3"
ok '... whole' pagefs check "$T/r3"
# The mount has none of the keys; the command gives it its own.
mount_in=(env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY -u AWS_ENDPOINT_URL_S3)
mount_vol "$T/r3" "$T/rm" || bail 'no mount'
mount_in=()
echo 1 >"$T/rm/branches/main/one"
ok '... of a mounted one' pagefs backup create "$T/r3" "$s"
umount_vol "$T/rm"
pagefs branch create short -V "$T/r3" >"$T/.said" &&
    pagefs branch create short2 -f short -V "$T/r3" >"$T/.said" || fail 'branches never opened'
ok '... with branches that were never opened' pagefs backup create "$T/r3" "$s"
# A store that hangs doesn't hold up the end of the mount that sends to it.
port=$(free_port)
echo 'hang 1 PUT' >"$T/harm"
"$tools/faultproxy.py" "$port" "${s3_endpoint#http://}" "$T/harm" \
    >"$T/proxy.log" 2>&1 &
adopt "$!"
wait_for 60 grep -q ready "$T/proxy.log" || bail "no proxy: $(<"$T/proxy.log")"
mount_vol "$T/r3" "$T/rm" || bail 'no mount'
by_proxy=(pagefs backup create -o "endpoint=http://127.0.0.1:$port,timeout=600s" "$T/r3"
    "s3://$s3_bucket/hangs")
hit() { ss -tn | grep "ESTAB.*:$port " >/dev/null; }
let_go() { ! hit; }
backup_that_hangs() {
    "${by_proxy[@]}" >"$T/hangs" 2>&1 &
    sender=$!
    adopt "$sender"
    wait_for 60 hit || fail 'it is being backed up'
}
backup_that_hangs
end_process TERM "$sender"
ok 'interrupted while it hangs: the mount gives up, too' wait_for 60 let_go
: >"$T/harm"
ok '... and the next one is made' "${by_proxy[@]}"
echo 'hang 1 PUT' >"$T/harm"
backup_that_hangs
ok 'unmounted while a backup hangs' umount_vol "$T/rm"
wait "$sender"
is $? 1 '... which has failed'
like "$(<"$T/hangs")" 'canceled|does not answer' '... and says so'
fails 1 'SignatureDoesNotMatch' 'wrong keys' \
    env AWS_SECRET_ACCESS_KEY=x pagefs backup create "$T/r3" "$s"

# The registry in a real store. No volume is opened, so no safekeeper is asked.
at=127.0.0.1:$(free_port)
spawn pagefs-pageserver --volumes "${s%/*}" --listen "$at" \
    -o "safekeepers=127.0.0.1:$(free_port),local=$T/many,cache_dir=$T/many.cache"
wait_for 60 pagefs volume create "pagefs://$at/two" || fail 'a volume is created beside the backup'
json '[.volumes[].name]' '["one","two"]' 'a pageserver finds the backup below its prefix' \
    pagefs volume list "pagefs://$at" --scan --json
says 'All its data is removed' '... and purges it' pagefs volume delete "pagefs://$at/one" --purge
fails 1 'no volume' '... so that it is gone' pagefs backup restore "$s" "$T/r4"
ok '... but not the other one' pagefs backup restore "${s%/*}/two" "$T/r5"

done_testing
