#!/bin/bash
# tier: full
# sanitizers: yes
# What can become of a machine's part of a volume in object storage, and of what is there: a disk
# that has lost writes, a directory from a backup, a damaged branch, what was interrupted.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
need_mounts
need jq zstd python3

main=$T/m/branches/main

# ---- a directory that is older than what was sent from it ----------------------------------------

mkfs.pagefs -q "$s" || bail 'no volume'
on a "$T/m" || bail 'no mount'
echo 1 >"$main/first"
umount_vol "$T/m"
cp -a "$T/a" "$T/backup"
on a "$T/m" || bail 'no mount'
echo 2 >"$main/second" && sync "$main/second"
wait_for 60 sent "$T/a"
back_in_time() {
    lose a "$T/m"
    cp -a "$T/backup" "$T/a"
}
back_in_time
ok 'a directory from a backup is mounted' on a "$T/m"
is "$(cat "$main"/*)" '1
2' '... with what was sent since'
mkdir "$T/m/branches/dev" && echo 3 >"$T/m/branches/dev/third" && sync "$T/m/branches/dev/third"
wait_for 60 sent "$T/a"
back_in_time
ok 'another, in which a branch is missing' on a "$T/m"
is "$(cat "$T/m"/branches/dev/*)" '1
2
3' '... that is there'
echo 4 >"$main/fourth" && sync "$main/fourth"
wait_for 60 sent "$T/a"
kill9_daemon "$T/a"
umount_vol "$T/m"
python3 - "$T/a/branches/1/journal/0000000001000000.seg" <<'EOF'
import sys
data = bytearray(open(sys.argv[1], 'rb').read())
end = len(data.rstrip(b'\0'))
data[end - 300:end] = bytes(300)
open(sys.argv[1], 'wb').write(data)
EOF
ok 'one whose disk has lost the end of the journal' on a "$T/m"
is "$(cat "$main"/fourth)" 4 '... which was sent'

head -c 64K /dev/urandom >"$main/flushed" && quietly pagefs gc -V "$T/m"
umount_vol "$T/m"
rm -rf "$T/backup" && cp -a "$T/a" "$T/backup"
# On a full disk, journal that is in layers is replaced by a hole.
fallocate -p -o 4K -l 32K "$T/backup/branches/1/journal/0000000001000000.seg"
on a "$T/m" || bail 'no mount'
echo 5 >"$main/sent" && sync "$main/sent"
wait_for 60 sent "$T/a"
back_in_time
mv "$T/store/root" "$T/root" && ln -s root "$T/store/root" # it doesn't answer
ok 'a directory from a backup is mounted without the store' on a "$T/m" -o offline
for i in {1..20}; do echo "$i" >"$main/not-sent-$i"; done
sync "$main/not-sent-20"
rm "$T/store/root" && mv "$T/root" "$T/store/root"
fenced() { pagefs status "$T/a" | grep -q FENCED; }
ok '... and put out when that is there again' wait_for 60 fenced
umount_vol "$T/m"
ok '... which then counts' on a "$T/m"
is "$(cat "$main/sent")" 5 '... with what had been sent'

# ---- damage to journal that was sent is no other line --------------------------------------------

umount_vol "$T/m"
mv "$T/store/root" "$T/root" && ln -s root "$T/store/root"
on a "$T/m" -o offline,memtable=1,flush_journal=4 || bail 'no mount'
flushed() { grep -a -o '"flushed": *"[^"]*"' "$T/a/branches/1/manifest"; }
flushed_before=$(flushed)
head -c 10000000 /dev/urandom >"$T/much"
cp "$T/much" "$main/much" && sync "$main/much"
layers() { test "$(flushed)" != "$flushed_before"; }
ok 'without the store layers are made here' wait_for 60 layers
kill9_daemon "$T/a"
umount_vol "$T/m"
rm "$T/store/root" && mv "$T/root" "$T/store/root"
# The journal begins behind the header of the segment; a file's name is in what was sent.
python3 - "$T/a/branches/1/journal/0000000001000000.seg" <<'EOF'
import sys
data = bytearray(open(sys.argv[1], 'rb').read())
at = data.index(b'sent')
data[at] ^= 1
open(sys.argv[1], 'wb').write(data)
EOF
ok 'mounted with a flipped byte in journal that is in layers' on a "$T/m"
ok '... nothing is thrown away for that' cmp "$T/much" "$main/much"

# ---- one branch is damaged -----------------------------------------------------------------------

ls "$T/m/branches/dev" >/dev/null
kill9_daemon "$T/a"
umount_vol "$T/m"
manifest=$T/a/branches/$(pagefs branch list -j -V "$T/a" |
    jq '.branches[] | select(.name == "dev") | .id')/manifest
cp "$manifest" "$T/manifest"
printf x | dd of="$manifest" bs=1 seek=200 conv=notrunc status=none
on a "$T/m" || bail 'no mount'
fails 2 'Input/output error' 'a damaged branch' ls "$T/m/branches/dev"
echo 5 >"$main/fifth" && sync "$main/fifth"
lag() { pagefs status -j -V "$T/a" | jq -e "$1" >"$T/.out"; }
ok '... is named by the status' wait_for 60 lag '.home.error | test("branch number [0-9]+: ")'
ok '... holds up no other' wait_for 60 grep -rqs . "$T/store/branches/1/journal"
wait_for 60 sent "$T/a"
hang "$(daemon_pid "$T/a")" "$T/store" # or the copy might have a newer root than objects
cp -a "$T/store" "$T/elsewhere"
kill -CONT "$(daemon_pid "$T/a")"
s=file://$T/elsewhere on b "$T/n" -o takeover || fail 'no mount'
is "$(cat "$T/n/branches/main/fifth" "$T/n/branches/dev/third")" '5
3' '... and is there as it was'
umount_vol "$T/n"
umount_vol "$T/m"
cp "$T/manifest" "$manifest"
on a "$T/m" || bail 'no mount'
is "$(cat "$T/m/branches/dev/third")" 3 'mended, it goes on'
mkdir "$T/m/branches/bad" && echo bad >"$T/m/branches/bad/bad" && sync "$T/m/branches/bad/bad"
wait_for 60 sent "$T/a"
kill9_daemon "$T/a"
umount_vol "$T/m"
manifest=$T/a/branches/$(pagefs branch list -j -V "$T/a" |
    jq '.branches[] | select(.name == "bad") | .id')/manifest
printf x | dd of="$manifest" bs=1 seek=200 conv=notrunc status=none
on a "$T/m" || bail 'no mount'
ok 'another damaged one is told' wait_for 60 lag '.home.error | test("branch number [0-9]+: ")'
ok '... and deleted' pagefs branch delete bad -V "$T/a"
ok '... and forgotten' wait_for 60 lag '.home.error == ""'
ok '... so that the rest is collected' pagefs gc -V "$T/a"

# ---- a piece of journal that an interrupted round has left ---------------------------------------

umount_vol "$T/m"
ls "$T/store/branches/1/journal" >"$T/before"
export PAGEFS_FAILPOINT=publish-piece-put:1
on a "$T/m" || bail 'no mount'
seq 1 20000 >"$main/numbers" && sync "$main/numbers"
unset PAGEFS_FAILPOINT
ok 'killed when a piece was sent' wait_for 60 ended "$(daemon_pid "$T/a")"
umount_vol "$T/m"
ls "$T/store/branches/1/journal" >"$T/after"
piece=$T/store/branches/1/journal/$(comm -13 "$T/before" "$T/after" | tail -n1)
tail -c +65 "$piece" | zstd -dq | zstd -19q >"$T/packed"
python3 - "$piece" "$T/packed" <<'EOF'
import struct, sys
head, body = open(sys.argv[1], 'rb').read()[:56], open(sys.argv[2], 'rb').read()
open(sys.argv[1], 'wb').write(head + struct.pack('<Q', len(body)) + body)
EOF
on a "$T/m" || bail 'no mount'
ok '... it counts, however it was packed' wait_for 60 sent "$T/a"

# ---- backups that were used ----------------------------------------------------------------------

mkdir "$T/copy"
ok 'a backup' pagefs backup create "$T/a" "file://$T/copy"
s=file://$T/copy on c "$T/n" || bail 'no mount'
mkdir "$T/n/branches/drill" && echo drill >"$T/n/branches/drill/drill"
umount_vol "$T/n"
touch "$main"/more-{1..9}
mkdir "$T/m/branches/release" && echo release >"$T/m/branches/release/release"
ok '... that was used is backed up to again' pagefs backup create --force "$T/a" "file://$T/copy"
s=file://$T/copy on d "$T/n" || bail 'no mount'
is "$(ls "$T/n/branches" && cat "$T/n/branches/release/release")" "$(ls "$T/m/branches")
release" '... and is the original again'
echo new >"$T/n/branches/release/new"
is "$(cat "$T/n/branches/release/release")" release '... in which no new file is an old one'
umount_vol "$T/n"

# ---- who only reads ------------------------------------------------------------------------------

ls "$T/m/branches/release" >"$T/.out" && wait_for 60 sent "$T/a"
find "$T/store" -type f -exec touch -d '20 minutes ago' {} +
on e "$T/n" -o ro || bail 'no mount'
pagefs branch delete release -V "$T/a" >"$T/.said" || fail 'a branch is deleted'
ok 'what is garbage since a moment ago' pagefs gc -V "$T/a"
is "$(cat "$T/n/branches/release/release")" release '... can still be read elsewhere'
umount_vol "$T/n"
umount_vol "$T/m"
# umount_vol doesn't know the process of a reader, so it hasn't waited for that.
reader() { pgrep -f "mount.pagefs.*$T/n"; }
no_reader() { ! reader; }
wait_for 60 no_reader
on e "$T/n" -o ro || bail 'no mount'
end_process KILL "$(reader)"
umount_vol "$T/n"
left() { compgen -G "$T/e.ro-*" >"$T/.out"; }
ok 'a reader that was killed leaves a directory' left
touch -d '2 hours ago' "$T"/e.ro-*
on e "$T/n" -o ro || bail 'no mount'
is "$(compgen -G "$T/e.ro-*" | wc -l)" 1 '... which the next one removes'
umount_vol "$T/n"
gone() { ! left; }
ok '... as its own' wait_for 60 gone
done_testing
