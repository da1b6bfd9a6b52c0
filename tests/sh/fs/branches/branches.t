#!/bin/bash
# tier: quick
# sanitizers: yes
# The directory branches/: mkdir, rmdir, mv and ls are what makes, deletes, renames and lists
# branches; each is a tree of its own.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq python3

V=$T/vol M=$T/mnt B=$T/mnt/branches
ok 'a volume is made' mkvol "$V"
ok 'all of it is mounted' mount_vol "$V" "$M" -o log="$T/log",idle=2

# refused NAME ERRNO PATTERN COMMAND…: the system call's errno, and the log says why.
refused() {
    local name=$1 errno=$2 pattern=$3 from
    shift 3
    from=$(wc -l <"$T/log")
    run python3 -c '
import errno, os, sys
try:
    getattr(os, sys.argv[1])(*sys.argv[2:])
except OSError as e:
    sys.exit(errno.errorcode[e.errno])
sys.exit("no error")' "$@"
    if test "$err" != "$errno"; then
        fail "$name: $errno" || diag "got: $err"
    elif test -n "$pattern"; then
        like "$(tail -n +$((from + 1)) "$T/log")" "$pattern" "$name: $errno, and the log says why"
    else
        pass "$name: $errno"
    fi
}
listed() { find "$B" -mindepth 1 -maxdepth 1 -printf '%f\n' | sort | tr '\n' ' '; }
# trees_equal A B: names, kinds, sizes, times and contents.
trees_equal() {
    diff -r --no-dereference "$1" "$2" &&
        diff <(cd "$1" && find . -mindepth 1 -printf '%p %y %m %s %n %T@\n' | sort) \
            <(cd "$2" && find . -mindepth 1 -printf '%p %y %m %s %n %T@\n' | sort)
}

# ---- making them ---------------------------------------------------------------------------------

mkdir -p "$B/main/dir/sub"
head -c 300000 /dev/urandom >"$B/main/random"
echo first >"$B/main/dir/file"
ln "$B/main/dir/file" "$B/main/dir/link"
ln -s dir/file "$B/main/symlink"
truncate -s 1M "$B/main/sparse"
is "$(listed)" 'main ' 'a new volume has one branch'
ok 'mkdir makes a branch' mkdir "$B/dev"
is "$(listed)" 'dev main ' 'it is listed'
is "$(stat -c %h "$B")" 4 'and counted'
is "$(stat -c '%A %U' "$B")" 'drwxr-xr-x root' 'branches/ belongs to the owner of the volume'
ok 'it has what its parent had' trees_equal "$B/main" "$B/dev"
refused 'once more' EEXIST '' mkdir "$B/dev"

# ---- each by itself ------------------------------------------------------------------------------

echo main >"$B/main/dir/file"
echo dev >"$B/dev/dir/file"
rm "$B/dev/random"
mkdir "$B/main/later"
is "$(cat "$B/main/dir/link" "$B/dev/dir/link")" $'main\ndev' 'writes to one are not seen in others'
ok 'a file that one removed is there in the other' test -s "$B/main/random"
not_ok 'a directory that is made later is in one only' test -e "$B/dev/later"
inodes=$(find "$B" -mindepth 1 ! -name link -printf '%i\n' | sort)
is "$(uniq <<<"$inodes")" "$inodes" 'no two files of a mount have the same number'
refused 'a link from one into another' EXDEV '' link "$B/main/random" "$B/dev/random"
refused 'a rename from one into another' EXDEV '' rename "$B/main/random" "$B/dev/random"

# ---- branches of branches ------------------------------------------------------------------------

ok 'a branch of a branch' control '{"op":"branch.create","name":"dev-2","from":"dev"}'
ok 'it has what its parent has' trees_equal "$B/dev" "$B/dev-2"
like "$(cat "$B/dev-2/dir/file")" dev '... which is not what the default branch has'
refused 'a branch with files' ENOTEMPTY 'rmdir branches/dev: .*has files' rmdir "$B/dev"
echo deep >"$B/dev-2/deep"
parent=dev-2
for i in 3 4 5 6; do
    control "{\"op\":\"branch.create\",\"name\":\"dev-$i\",\"from\":\"$parent\"}" >"$T/answer"
    echo "$i" >"$B/dev-$i/deep-$i"
    parent=dev-$i
done
is "$(cd "$B/dev-6" && cat deep deep-*)" $'deep\n3\n4\n5\n6' 'six deep, and each level is there'

# ---- names ---------------------------------------------------------------------------------------

ok 'mv renames a branch' mv -T "$B/dev-6" "$B/renamed"
is "$(cat "$B/renamed/deep-6")" 6 'what was in it is there'
not_ok 'the old name is gone' test -e "$B/dev-6"
exec {open}<"$B/renamed/deep"
ok 'also while files of it are open' mv -T "$B/renamed" "$B/renamed-2"
read -r line <&$open
is "$line" deep 'and they stay open'
exec {open}<&-
refused 'to a name that is taken' EEXIST 'rename branches/dev: .*main' rename "$B/dev" "$B/main"
refused 'into another branch' EPERM '' rename "$B/dev" "$B/main/dev"
refused 'out of branches/' EPERM '' rename "$B/dev" "$M/snapshots/dev"
refused 'a file into branches/' EPERM '' rename "$B/main/random" "$B/random"
refused 'a blank at the end' EINVAL 'blank' mkdir "$B/dev "
refused 'a dot in front' EINVAL 'mkdir branches/.dev' mkdir "$B/.dev"
refused 'no point after an @' EINVAL 'mkdir branches/new@1' mkdir "$B/new@1"
refused 'a newline in it' EINVAL '' mkdir "$B/"$'a\nb'
refused '300 bytes' ENAMETOOLONG '' mkdir "$B/$(printf '%0300d' 0)"
ok '255 bytes are not too many' mkdir "$B/$(printf '%0255d' 0)"
ok 'blanks and other alphabets inside' mkdir "$B/ein Übel"
ok '... are deleted like any' rm -r "$B/$(printf '%0255d' 0)" "$B/ein Übel"
refused 'a file in branches/' EPERM '' mknod "$B/file"
refused 'a directory beside branches/' EPERM '' mkdir "$M/other"

# ---- deleting ------------------------------------------------------------------------------------

empty() { find "$1" -mindepth 1 -delete; }
refused 'one that is not there' ENOENT '' rmdir "$B/nope"
mkdir "$B/busy"
exec {open}<"$B/busy/random"
empty "$B/busy"
refused 'while a file is open' EBUSY 'rmdir branches/busy: .*1 of its files are open' \
    rmdir "$B/busy"
exec {open}<&-
ok 'an empty branch is deleted' rmdir "$B/busy"
ok 'its name can be given again' mkdir "$B/busy"
is "$(cat "$B/busy/dir/file")" main 'and means the new one'
(
    cd "$B/busy/dir" || exit
    control '{"op":"branch.delete","name":"busy"}'
    ls
) >"$T/out" 2>&1
like "$(cat "$T/out")" 'Stale' 'who stands in a branch that is deleted is told so'
not_ok 'it is deleted, with all that was in it' test -e "$B/busy"
mkdir "$B/busy" && empty "$B/busy"
control '{"op":"branch.set","name":"busy","protect":true}' >"$T/answer"
refused 'one that is protected' EPERM 'rmdir branches/busy: .*protected' rmdir "$B/busy"
control '{"op":"branch.set","name":"busy","protect":false}' >"$T/answer"
ok 'no longer protected it goes' rmdir "$B/busy"
empty "$B/dev"
refused 'a parent' ENOTEMPTY "rmdir branches/dev: .*dev-2" rmdir "$B/dev"
for name in renamed-2 dev-5 dev-4 dev-3 dev-2 dev; do
    rm -r "${B:?}/$name" || fail "rm -r $name"
done
is "$(listed)" 'main ' 'all are deleted, the youngest first'
is "$(find "$V/branches" -mindepth 1 -maxdepth 1 -printf '%f ')" '1 ' 'and nothing is left of them'

# ---- permissions ---------------------------------------------------------------------------------

chmod 755 "$T" "$B/main"
run as_nobody mkdir "$B/theirs"
like "$err" 'Permission denied' 'others may not make branches'
mkdir "$B/ours"
run as_nobody rmdir "$B/ours"
like "$err" 'Permission denied' '... nor delete them'
run as_nobody mv "$B/ours" "$B/theirs"
like "$err" 'Permission denied' '... nor rename them'
ok '... but look at them' as_nobody ls -l "$B/ours"

# ---- by others than the mount --------------------------------------------------------------------

ls -l "$B/ours" >/dev/null # the kernel knows it
control '{"op":"branch.rename","name":"ours","to":"theirs"}' >"$T/answer"
is "$(listed)" 'main theirs ' 'what a command renames is seen at once'
not_ok '... the old name is gone' test -e "$B/ours"
control '{"op":"branch.delete","name":"theirs"}' >"$T/answer"
not_ok '... and what one deletes' test -e "$B/theirs"

mkdir "$B/dev"
echo two >"$B/dev/dir/file"
before=$(stat -c %i "$B/dev")
like "$(control '{"op":"branch.reset","name":"dev","to":"main","keep_as":"dev-old"}')" '"id"' \
    'a branch is reset'
is "$(cat "$B/dev/dir/file")" main 'its name leads to what it was reset to'
is "$(cat "$B/dev-old/dir/file")" two 'what was there is kept under another'
not_ok 'it has another number' test "$before" = "$(stat -c %i "$B/dev")"
exec {open}<"$B/dev/dir/file"
like "$(control '{"op":"branch.reset","name":"dev","discard":true}')" 'EBUSY' \
    'not while its files are open'
exec {open}<&-
exec {open}<"$B/main/dir/file"
promote='{"op":"branch.promote","name":"dev-old","keep_as":"main-old"}'
like "$(control "$promote")" 'EBUSY.*1 of its files are open' \
    'no branch takes the place of one whose files are open'
exec {open}<&-
like "$(control "$promote")" '"parent": "main-old"' 'it does when they are closed'
is "$(cat "$B/main/dir/file")" two 'its name then leads to the other'
is "$(cat "$B/main-old/dir/file")" main '... and what was there is kept'

# ---- what a branch sees of its parent stays, whatever is merged there ----------------------------

N=$T/n W=$T/w
mkvol "$W" && mkdir "$N" && mount_vol "$W" "$N" || bail 'no second volume'
# scribble FILE TIMES: small changes of one page, one after the other.
scribble() {
    local i
    for ((i = 1; i <= $2; i++)); do
        printf x | dd of="$1" bs=1 seek=$((100 * i)) conv=notrunc,fsync status=none
    done
}
head -c 8192 /dev/urandom >"$N/branches/main/page"
scribble "$N/branches/main/page" 17
seq 100 | while read -r i; do yes "$i" | head -c 8192; done >"$N/branches/main/holes"
pagefs snapshot create whole -V "$W" >"$T/.said" || fail 'a snapshot'
fallocate -p -o $((50 * 8192)) -l 8192 "$N/branches/main/holes"
truncate -s $((10 * 8192)) "$N/branches/main/holes"
truncate -s $((100 * 8192)) "$N/branches/main/holes"
mkdir "$N/branches/dev"
scribble "$N/branches/main/page" 10
scribble "$N/branches/dev/page" 16
for pages in {60..77}; do
    truncate -s $((pages * 8192)) "$N/branches/dev/holes"
    truncate -s $((100 * 8192)) "$N/branches/dev/holes"
done
sums() { (cd "$N/branches" && md5sum {main,dev}/{page,holes}); }
before=$(sums)
merge() {
    pagefs gc -V "$W" >"$T/.said" || fail 'gc'
    umount_vol "$N"
    mount_vol "$W" "$N" || bail 'no second volume'
}
merge
is "$(sums)" "$before" 'many small changes on both sides stay'
pagefs retention -V "$W" --time 0 >"$T/.said" || fail 'no more history'
merge
is "$(sums)" "$before" '... as do holes below truncations, without history'
umount_vol "$N"
ok 'both are whole' pagefs check "$W"

# ---- the control socket --------------------------------------------------------------------------

is "$(control '{"op":"nonsense"}' | jq -r .error.code)" EINVAL 'an unknown request is refused'
is "$(control '{nonsense' | jq -r .error.errno)" 22 '... and one that is no JSON'
is "$(control "nonsense" | jq -r .error.code)" EINVAL '... and an unknown word'
long=$(printf '%060000d' 0)
is "$(control "{\"op\":\"branch.delete\",\"name\":\"$long\"}" | jq -r .error.code)" ENOENT \
    'a long request is read whole'
outputs 'one of more than 64 KiB is not' '' \
    control "{\"op\":\"branch.delete\",\"name\":\"$long$long\"}"
for _ in {1..40}; do
    control status >"$T/answer.$RANDOM" &
done
wait
is "$(cat "$T"/answer.[0-9]* | jq -s 'map(select(.branches)) | length > 30')" true \
    'many are answered at once'

# ---- kill -9 -------------------------------------------------------------------------------------

ok 'the daemon is killed, and the volume mounted again' \
    crash_and_mount "$V" "$M" -o log="$T/log",idle=2
is "$(listed)" 'dev main main-old ' 'the branches are there'
is "$(cat "$B/main/dir/file")" two 'with what was written to them'
exec {open}<"$B/dev/dir/file" {other}<"$B/main-old/dir/file" # or they may be closed again by then
open_branches() { control status | jq '.branches | length'; }
only_one_is_open() { test "$(open_branches)" = 1; }
is "$(open_branches)" 3 'what is looked at is opened'
exec {open}<&- {other}<&-
ok 'what is not used for a while is closed' wait_for 60 only_one_is_open
is "$(cat "$B/main-old/dir/file")" main '... and found again'

ok 'it is unmounted' umount_vol "$M"

# ---- a branch whose name goes to another ---------------------------------------------------------

# Who opens a file, or makes one, while the root is replaced has it where the root then is.
mount_vol "$V" "$M" -o branch=main || bail 'no mount'
pagefs snapshot create -V "$V" first >"$T/.said" || fail 'a snapshot'
cat >"$T/meanwhile" <<'PY'
import os, subprocess, sys, time
root, volume = sys.argv[1:]
def reset_it():
    return subprocess.Popen(["pagefs", "branch", "reset", "-V", volume, "main", "-t", "first"],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
began = time.monotonic()
reset_it().wait()
takes = time.monotonic() - began
wrong = resets = 0
for i in range(24): # at the beginning, in its midst, and when it is over
    if i >= 12:
        if resets or takes > 10:
            break
        takes *= 2 # the machine has become slower: none was over yet
    reset = reset_it()
    time.sleep(takes * i / 5)
    name = f"{root}/made{i}"
    fd = os.open(name, os.O_CREAT | os.O_RDWR) # it waits while the root is being replaced
    resets += reset.wait() == 0
    there = os.path.exists(name) and os.stat(name).st_ino == os.fstat(fd).st_ino
    wrong += os.fstat(fd).st_nlink > 0 and not there
    wrong += there != (f"made{i}" in os.listdir(root))
    os.close(fd)
print(wrong, resets > 0)
PY
is "$(python3 "$T/meanwhile" "$M" "$V")" '0 True' 'who comes while it is replaced is in one of both'
umount_vol "$M"
ok 'the volume is clean' pagefs check "$V"

# The time of the last write is stored only at the unmount, and so after the fork. The pauses
# give the writes different times.
mkvol "$T/late" && mount_vol "$T/late" "$M" || bail 'no mount'
for text in a b c; do dd conv=notrunc status=none of="$B/main/file" <<<$text && sleep 0.1; done
mkdir "$B/heir" && umount_vol "$M" && mount_vol "$T/late" "$M" || bail 'no branch'
chmod 600 "$B/main/file"
fails 1 'changes to 1 file' "a parent's new mode is an obstacle to a promotion" \
    pagefs branch promote -V "$T/late" heir
chmod 644 "$B/main/file"
ok '... but a time alone is none' pagefs branch promote -V "$T/late" heir
umount_vol "$M"
done_testing
