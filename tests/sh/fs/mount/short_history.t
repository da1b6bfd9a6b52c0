#!/bin/bash
# tier: full
# When space is short, the default retention gives up its oldest history, and says so. Snapshots,
# the floor and a retention that the user has set stay, and a copy takes none of production's
# history.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq

mkdir "$T/disk"
mount -t tmpfs -o size=128M disk "$T/disk" || skip_all 'needs a tmpfs'
v=$T/disk/volume m=$T/m main=$T/m/branches/main
export PAGEFS_VOLUME=$m

up() { mount_vol "$v" "$m" -o "log=$T/log" || bail 'no mount'; }
anew() { { test ! -e "$v" || umount_vol "$m"; } && rm -rf "$v" "$T/log" && mkvol "$v" && up; }
put() { dd if=/dev/urandom of="$1" bs=1M count="$2" conv=fsync,notrunc status=none; } # FILE MIB
head_of_main() { pagefs branch list -j | jq -r '.branches[] | select(.name == "main").head'; }
can_go_back_to() { pagefs snapshot create probe --of "main@$1" && pagefs snapshot delete probe; }
problem() { pagefs status -j | jq -er ".problems[] | select(.kind == \"$1\").text"; }
has_no_problem() { ! problem "$1"; }

# rewrite FILE TIMES [COMMAND]: 8 MiB each time, and then the command. The pause is for the time
# marks that a window goes by, which are 0.1 s apart.
heads=()
rewrite() {
    heads=()
    for ((i = 0; i < $2; i++)); do
        put "$1" 8 && heads+=("$(head_of_main)") && "${3:-true}" && sleep 0.1 || return
    done
}

# ---- the default ---------------------------------------------------------------------------------

anew
says 'oldest history goes earlier' 'the default retention is not strict' pagefs retention
put "$main/table" 8 && cp "$main/table" "$T/first" && quietly pagefs snapshot create first
keeps_the_newest() { test "$i" -lt 2 || can_go_back_to "${heads[i - 2]}"; }
ok 'twice the disk is written, and the newest history always stays' \
    rewrite "$main/table" 32 keeps_the_newest
fails 1 'no longer kept' '... for which the oldest history has gone' can_go_back_to "${heads[1]}"
ok '... but no snapshot' cmp "$T/first" "$m/snapshots/first/table"
like "$(<"$T/log")" 'gave up the history that is older than' '... which the log says'
ok '... and the status' wait_for 60 problem history
umount_vol "$m" && up && ls "$main" >/dev/null
ok '... also after a restart' wait_for 120 problem history

anew
put "$main/table" 1 && before=$(head_of_main) && put "$main/table" 1
fails 1 'No space' 'files fill the disk' put "$main/load" 128
ok '... which leaves the floor' can_go_back_to "$before"
ok '... and their removal makes room at once' bash -c "rm '$main/load' && echo x >'$main/next'"
ok '... for as much again' put "$main/next" 64

anew
put "$main/table" 32 && quietly pagefs snapshot create large && put "$main/table" 32
fails 1 'No space' 'a snapshot and files fill the disk' put "$main/load" 128
says 'held by: .*snapshot large' '... and the status names the snapshot' problem space
unlike "$(pagefs status)" 'retention -t' '... and no command that would make the retention strict'
ok '... whose size is shown' test "$(pagefs snapshot list -H | awk '{ print $NF }')" -gt 20000000

anew
rewrite "$main/table" 8 && mkdir "$m/branches/copy" || bail 'no copy'
oldest=${heads[0]}
ok "a copy gives up its own history" rewrite "$m/branches/copy/table" 8
fails 1 'No space' '... and is refused when its files fill the disk' put "$m/branches/copy/load" 128
ok '... while production keeps all of its history' can_go_back_to "$oldest"

# ---- a retention that the user has set -----------------------------------------------------------

anew
quietly pagefs retention --time 7d && quietly pagefs snapshot create empty
fails 1 'No space' 'a retention that was set is strict' rewrite "$main/table" 32
ok '... so all history stays' can_go_back_to "${heads[0]}"
says 'held by: window of 7d' '... and the status says what holds the space' problem space
quietly pagefs settings keep_strict=no
ok '... until the user allows less' rewrite "$main/table" 4
ok '... which ends the problem' wait_for 60 has_no_problem space

anew
quietly pagefs retention --branch main --time 7d
fails 1 'No space' "so is a branch's own" rewrite "$main/table" 32

# ---- garbage that nobody has open ----------------------------------------------------------------

anew
quietly pagefs retention --time 0 && mkdir "$m/branches/closed" && put "$m/branches/closed/f" 64 &&
    quietly pagefs gc && rm "$m/branches/closed/f" && umount_vol "$m" && up || bail 'no branch'
ok 'the garbage of a closed branch makes room' put "$main/table" 80

umount_vol "$m"
v=$T/large
anew
quietly pagefs retention --time 0 && put "$main/export" 20 && quietly pagefs snapshot create read &&
    rm "$main/export" && quietly pagefs gc && cat "$m/snapshots/read/export" >/dev/null &&
    quietly pagefs snapshot delete read || bail 'no snapshot'
is_freed() { quietly pagefs gc && test "$(du -sm "$v/branches/1/layers" | cut -f1)" -lt 5; }
ok 'gc frees a deleted snapshot that was read' wait_for 10 is_freed

# ---- a bucket that is larger than the disk -------------------------------------------------------

umount_vol "$m"
mount_bucket() {
    mount.pagefs "file://$T/store" "$m" \
        -o "local=$T/disk/local,cache_dir=$T/cache,flush_journal=8M,log=$T/log"
}
rm -r "$T/disk/volume" && mkdir "$T/store" && quietly mkfs.pagefs "file://$T/store" &&
    mount_bucket || bail 'no bucket'
quietly pagefs retention --time 0
# Each layer has pages of both files, so all layers must be written again.
for ((i = 0; i < 80; i++)); do
    for file in kept kept removed; do
        head -c 1M /dev/urandom >>"$main/$file" || bail 'no files'
    done
done
sum=$(md5sum <"$main/kept")
rm "$main/removed"
# The kernel reports a close in the background, and a removed file stays until then.
all_closed() { pagefs status -j | jq -e 'all(.branches[].tree.open_handles; . == 0)'; }
wait_for 60 all_closed || bail 'a file stays open'
says reclaimed 'gc works on a volume that is larger than the disk' pagefs gc --now
collected=$out
ok '... and leaves little more than the files' test "$(du -sm "$T/store" | cut -f1)" -lt 180 ||
    diag "$collected"
is "$(md5sum <"$main/kept")" "$sum" '... which are the same'
restores() {
    for ((i = 0; i < 24; i++)); do
        put "$main/table" 3 && before=$(head_of_main) && put "$main/table" 3 &&
            quietly pagefs branch restore main --to "@$before" --discard || return
    done
}
quietly pagefs retention -t 7d && quietly pagefs settings keep_strict=no
says 'goes earlier' 'a retention can be set without being strict' pagefs retention
ok "the journals of replaced branches don't fill the disk" restores
copies() {
    for ((i = 0; i < 24; i++)); do
        mkdir "$m/branches/copy$i" && put "$m/branches/copy$i/table" 6 || return
    done
}
ok '... nor do those of idle copies' copies
ok '... which can be written again' put "$m/branches/copy0/next" 1
sum=$(md5sum "$m"/branches/copy0/{table,next})
kill9_daemon "$T/disk/local" && umount_vol "$m"
mount_bucket || bail 'no mount'
is "$(md5sum "$m"/branches/copy0/{table,next})" "$sum" '... and have their files after a crash'
umount_vol "$m"

done_testing
