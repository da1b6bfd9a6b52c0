#!/bin/bash
# tier: full
# A mount whose volume is at home in object storage is killed at each step of publishing: the same
# machine then has all that was synced, and another one a beginning of it, no shorter than what had
# been sent. And what leaves a machine's disk is read back: archived branches, layers for which
# there is no room. What is garbage goes, and nothing else.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
need_mounts
need jq sha256sum

m=$T/m n=$T/n
small=branch=main,memtable=1,flush_journal=4
mkfs.pagefs "$s" >"$T/mkfs.log" 2>&1 || bail "no volume: $(<"$T/mkfs.log")"

files=0
# write_file: another file of 1 MiB, durable and noted.
write_file() {
    head -c 1048576 /dev/urandom >"$T/new"
    dd if="$T/new" of="$m/$((files + 1))" bs=128k conv=fsync status=none 2>/dev/null || return
    files=$((files + 1))
    sha256sum <"$T/new" >"$T/sum.$files"
    mv "$T/new" "$T/file.$files"
}

# same DIR N: the file is there, as it was written.
same() { test -e "$T/sum.$2" && test "$(sha256sum 2>/dev/null <"$1/$2")" = "$(<"$T/sum.$2")"; }

# all_there DIR: every file that was noted.
all_there() {
    local i
    for ((i = 1; i <= files; i++)); do
        same "$1" "$i" || { echo "file $i differs" && return 1; }
    done
}

# beginning DIR N: at least the first N files, without a gap; of the last a part may be there.
beginning() {
    local i=1
    while same "$1" "$i"; do i=$((i + 1)); done
    echo "$((i - 1)) files of $files, at least $2"
    test "$i" -gt "$2" || return
    test ! -e "$1/$i" || cmp -n "$(stat -c %s "$1/$i")" "$1/$i" "$T/file.$i" ||
        test ! -e "$T/file.$i" || return
    i=$((i + 1))
    test ! -e "$1/$i" || { echo "file $i is there, and not the one before" && return 1; }
}

# ---- killed at each step -------------------------------------------------------------------------

# kill_at STEP: the mount of machine a writes until its daemon kills itself there.
kill_at() {
    local step=$1 before=$files id
    PAGEFS_FAILPOINT=$step on a "$m" -o "$small" || bail "$step: no mount"
    id=$(daemon_pid "$T/a")
    while alive "$id" && test "$files" -lt $((before + 100)); do
        write_file || break
    done
    ok "$step: the daemon kills itself there" wait_for 60 gone "$id"
    umount_vol "$m"
    like "$(<"$T/a.log")" "failpoint ${step%:*}:" '... and says so'

    rm -rf "$T/copy" "$T/b"
    cp -a "$T/store" "$T/copy"
    s=file://$T/copy on b "$n" -o branch=main,takeover || bail "$step: no mount elsewhere"
    ok '... another machine has what was sent' beginning "$n" "$before"
    echo more >"$n/more" || fail "$step: it can't be written"
    umount_vol "$n"

    on a "$m" -o "$small" || bail "$step: no mount after it"
    ok '... the same one has all that was synced' all_there "$m"
    rm -f "$m/$((files + 1))" # what was being written
    umount_vol "$m"
}

for step in publish-manifest-put publish-layers-put publish-piece-put:2 publish-begins:2 \
    published:2; do
    kill_at "$step"
done

# The catalog is sent when branches change.
on a "$m" -o "$small" || bail 'no mount'
umount_vol "$m"
PAGEFS_FAILPOINT=publish-refs-put on a "$m" -o "$small" || bail 'no mount'
id=$(daemon_pid "$T/a")
# Nothing is put while the store is locked, so the daemon lives to answer.
flock "$T/store/.lock" mkdir "$m/.pagefs/branches/dev" || fail 'a branch'
ok 'publish-refs-put: the daemon kills itself there' wait_for 60 gone "$id"
umount_vol "$m"
on a "$m" || bail 'no mount after it'
ok '... the branch is there' all_there "$m/branches/dev"
umount_vol "$m"
rm -rf "$T/b"
on b "$m" || bail 'no mount elsewhere'
ok '... elsewhere too' all_there "$m/branches/dev"
umount_vol "$m"

# ---- only what is named is left ------------------------------------------------------------------

on a "$m" || bail 'no mount'
export PAGEFS_VOLUME=$T/a
only_named() {
    quietly pagefs gc --now && diff <(named "$T/store" | sort) <(objects "$T/store" | sort)
}
ok 'gc --now leaves what is named, and nothing else' wait_for 60 only_named

# ---- branches that are elsewhere -----------------------------------------------------------------

dev=$(pagefs branch list -j | jq '.branches[] | select(.name == "dev") | .id')
echo mine >"$m/branches/dev/mine"
exec 5<"$m/branches/dev/mine"
fails 1 'are open' 'a branch that is in use is not archived' pagefs branch archive dev
exec 5<&-
ok 'when it no longer is, it is' wait_for 60 pagefs branch archive dev
not_ok '... and nothing of it is here' test -e "$T/a/branches/$dev"
ok 'unarchive' pagefs branch unarchive dev
ok '... has it here again' test -e "$T/a/branches/$dev"
wait_for 60 pagefs branch archive dev
is "$(<"$m/branches/dev/mine")" mine 'an archived branch can be read'
ok '... and written' cp "$T/file.1" "$m/branches/dev/again"
write_lines() {
    local i=0
    until test -e "$T/enough"; do
        echo $((++i)) >>"$m/branches/dev/lines" || return
        sleep "0.$((RANDOM % 3))"
    done
    echo "$i" >"$T/lines"
}
spawn write_lines
writer=$! archived=0 end=$((SECONDS + 5))
until test "$archived" = 5 || test "$SECONDS" -gt "$end"; do
    ! pagefs branch archive dev >/dev/null 2>&1 || archived=$((archived + 1))
done
touch "$T/enough"
wait_for 60 ended "$writer"
wait_for 60 pagefs branch archive dev
is "$(sha256sum <"$m/branches/dev/lines")" "$(seq "$(<"$T/lines")" | sha256sum)" \
    "nothing is lost that is written while it is archived"
umount_vol "$m"
on a "$m" -o archive_after=1s,idle=1 || bail 'no mount'
echo more >>"$m/branches/dev/mine"
ok 'a branch that nobody uses leaves by itself' wait_for 60 test ! -e "$T/a/branches/$dev"
is "$(<"$m/branches/dev/mine")" $'mine\nmore' '... with all that was written'
umount_vol "$m"
on a "$m" -o branch=main,archive_after=1s || bail 'no mount'
ok '... also one that nobody has used since it was mounted' \
    wait_for 60 test ! -e "$T/a/branches/$dev"
is "$(<"$m/.pagefs/branches/dev/mine")" $'mine\nmore' '... with all of it'
umount_vol "$m"

# ---- no room for layers --------------------------------------------------------------------------

on a "$m" -o "$small,cache_size=4" || bail 'no mount'
local_mib() { du -sm --apparent-size "$T/a/branches/1/layers" | cut -f1; }
ten=$((files + 10))
while test "$files" -lt "$ten"; do
    write_file || bail 'it cannot be written'
    same "$m" $((1 + RANDOM % files)) || fail 'a file is read wrong'
done
little_is_here() { test "$(local_mib)" -le 6; }
ok 'layers leave the disk when they take too much of it' wait_for 60 little_is_here
for ((i = 1; i <= files; i++)); do # out of the kernel's cache; what other tests have there stays
    dd if="$m/$i" iflag=nocache count=0 status=none
done
ok '... and are read where they are' all_there "$m"
umount_vol "$m"
ok 'whole' pagefs check "$T/a"

done_testing
