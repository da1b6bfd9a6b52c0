#!/bin/bash
# A volume gets safekeepers only if they protect it, and can leave them with all its commits.
# tier: full
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../remote.sh"
need_mounts
need pagefs-safekeeper jq

certificates || bail 'no certificates'
for i in 1 2 3; do
    sk_make "$i" "127.0.0.1:$(free_port)" && sk_start "$i" --reserve 64M || bail 'no safekeeper'
done
m=$T/m
commit() { echo "$2" | dd of="$m/branches/$1/orders" oflag=append conv=notrunc,fsync status=none; }
orders() { xargs <"$m/branches/$1/orders"; }
replicated() { pagefs status -j "$m" | jq 'has("replication")'; }
problems() { pagefs status -j "$m" | jq -r '[.problems[].kind] | join(" ")'; }
uuid() { pagefs status -j "$1" | jq -r .uuid; }
start_all() { for i in "$@"; do sk_start "$i" --reserve 64M || bail 'no safekeeper'; done; }

# ---- joining -------------------------------------------------------------------------------------

used=$T/used
mkvol "$used" && mount_vol "$used" "$m" && commit main before &&
    head -c 3M /dev/urandom >"$m/branches/main/table" && quietly pagefs gc -V "$m" &&
    umount_vol "$m" || bail 'no used volume'
fails 1 "can't protect.*pagefs move $used s3://" 'a directory with layers refuses safekeepers' \
    mount.pagefs "$used" "$m" -o "$(sk_option)"
mount_vol "$used" "$m"
outputs '... and stays without' false replicated
mkdir "$T/home"
ok 'the way that is named gives it safekeepers' pagefs move "$m" "file://$T/home" \
    --mount-options "$(sk_option),local=$T/first,journal_upload_interval=3600"
commit main after
kill9_daemon "$T/first" && umount -l "$m"
quietly pagefs takeover -o "$(sk_option),local=$T/second" "file://$T/home" "$m"
outputs '... which protect it' 'before after' orders main
quietly pagefs umount "$m"

young=$T/young
mkvol "$young" && mount_vol "$young" "$m" && commit main one &&
    quietly pagefs branch create side -V "$m" && commit side aside && umount_vol "$m" &&
    mount_vol "$young" "$m" -o "$(sk_option)" && commit main two || bail 'no young volume'
outputs 'a directory that has only journal gets them' '' problems
id=$(uuid "$m")
umount_vol "$m" && rm -r "$young" &&
    mount_vol "$young" "$m" -o "$(sk_option),takeover,volume-uuid=$id"
outputs '... and survives the loss of its disk' 'one two' orders main
outputs "... with a branch that wasn't used since" 'one aside' orders side

# A pageserver needs safekeepers in any case. Earlier versions let mounts do this, too.
served=$T/served address=127.0.0.1:$(free_port)
umount_vol "$m" && mkvol "$served" && mount_vol "$served" "$m" &&
    head -c 3M /dev/urandom >"$m/branches/main/table" && quietly pagefs gc -V "$m" &&
    umount_vol "$m" && quietly pagefs cert pageserver "$certs" ps '*' "$address" || bail 'no volume'
spawn pagefs-pageserver "$served" --listen "$address" \
    -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key"
wait_for 60 grep 'is served at' "$T/spawn.$!.log" && end_process TERM $!
mount_vol "$served" "$m" -o "$(sk_option)"
outputs 'a directory that they fail to protect reports that' unprotected problems
umount_vol "$m"

# ---- a directory leaves --------------------------------------------------------------------------

mount_vol "$young" "$m" && commit main three && commit side more || bail 'no commits'
cp -a "$young" "$T/stale"
commit main four
# Its own journal isn't synced, so a power cut may leave the directory without the last commits.
kill9_daemon "$young" && umount_vol "$m" && rm -r "$young" && cp -a "$T/stale" "$young"
sk_kill 1 && sk_kill 2
fails 32 "most of them don't answer" "it can't leave without a majority" \
    mount.pagefs "$young" "$m" -o safekeepers=none
start_all 1 2
run env PAGEFS_FAILPOINT=leave-sealed mount.pagefs "$young" "$m" -o "safekeepers=none,log=$T/left"
ok 'it is killed while it leaves' grep leave-sealed "$T/left"
ok '... and the next attempt succeeds' mount_vol "$young" "$m" -o safekeepers=none
outputs '... without safekeepers' false replicated
outputs '... and with the commit that only they had' 'one two three four' orders main
umount_vol "$m" && rm -r "$T/stale/branches/0/place"
fails 32 'lacks commits of branch main' "an older directory can't leave, too" \
    mount.pagefs "$T/stale" "$m" -o safekeepers=none
for i in 1 2 3; do sk_kill "$i"; done
mount_vol "$young" "$m" && commit main five && crash_and_mount "$young" "$m" -o safekeepers=none
outputs '... it commits while they are off, and the option may stay' \
    'one two three four five' orders main
outputs '... other branches are whole' 'one aside more' orders side
umount_vol "$m"
ok '... and it is consistent' pagefs check "$young"
start_all 1 2 3

# ---- a bucket leaves -----------------------------------------------------------------------------

quietly mkfs.pagefs "$s" && on a "$m" -o "$(sk_option),journal_upload_interval=3600" &&
    commit main one && quietly pagefs safekeeper remove 3 -V "$m" &&
    quietly pagefs safekeeper remove 2 -V "$m" || bail 'no volume in a bucket'
fails 1 'last safekeeper.*-o safekeepers=none' 'removing the last one names the way' \
    pagefs safekeeper remove 1 -V "$m"
mkdir "$T/m2"
fails 32 'in use' "... which doesn't fence a mount" \
    mount.pagefs "$s" "$T/m2" -o "$(sk_option),safekeepers=none,local=$T/b"
ok '... that goes on' commit main two
kill9_daemon "$T/a" && umount_vol "$m"
ok 'it leaves after a crash' on a "$m" -o safekeepers=none
outputs '... without safekeepers' false replicated
sk_kill 1
commit main three && lose a "$m" && on b "$m" -o takeover
outputs '... and its bucket has each commit from then on' 'one two three' orders main
json '[.branches[].name]' '["main"]' '... and no rescued branch' pagefs branch list -j -V "$m"
umount_vol "$m" && start_all 1
on b "$m" -o "$(sk_option)"
outputs 'it can get safekeepers again' true replicated

# ---- a move keeps them, if it can ----------------------------------------------------------------

commit main four
mkdir "$T/next"
ok 'a volume with safekeepers moves to another store' pagefs move "$m" "file://$T/next"
outputs '... and has them there' true replicated
commit main five
says 'no safekeepers any more' 'it moves to a directory' pagefs move "$m" "$T/last"
outputs '... with all commits' 'one two three four five' orders main
quietly pagefs umount "$m"

fresh=$T/fresh
mkdir "$T/final" && mkvol "$fresh" && mount_vol "$fresh" "$m" -o "$(sk_option)" && commit main one
id=$(uuid "$m")
ok 'a directory with safekeepers moves to a store' pagefs move "$m" "file://$T/final"
outputs '... and has them there' true replicated
outputs '... and its commit' one orders main
fails 32 'seal|recovered or moved' "... and can't be taken from its former journals" \
    timeout 60 mount.pagefs "$T/empty" "$T/m2" -o "$(sk_option),takeover,volume-uuid=$id"
quietly pagefs umount "$m"
done_testing
