#!/bin/bash
# tier: full
# Three pageservers of many volumes answer the reads of each. A mount spreads its reads, and gets
# the right data while readers hang, lag and die, and branches change.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../zones.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq curl

others_answer() { reads_at "$1" '.has_volume | not'; }
same() { diff -r "$T/${2-data}" "$T/$1/data"; }
shop() { pagefs -V "$T/all" "$@"; }

fails 2 'option readers: only for' 'readers need several pageservers' \
    pagefs-pageserver "$T/one" -o readers=2
many_up || bail 'no ports'
for name in a b c; do keeper_start $name && server_start $name readers=3 || bail 'no cluster'; done
for name in shop blog; do quietly pagefs volume create $name -V "$url" || bail 'no volume'; done
ok 'a volume has three readers' wait_for 60 has_readers shop 3
read -r owner second third < <(readers_of shop)
json 'has("zone_loss")' false 'without zones, nothing is said of them' \
    pagefs cluster status -jV "$url"

mkdir -p "$T/$second/reader.ro-killed" && touch -d '2 hours ago' "$T/$second/reader.ro-killed"
mount_cold all shop rw && mount_cold w shop branch=main && write w 60000 &&
    quietly shop snapshot create first && cp -r "$T/data" "$T/first" &&
    mount_cold r shop snapshot=first || bail 'no mount'
ok 'a mount spreads its reads' wait_for 60 others_answer r
mount_cold blog blog branch=main && echo blog >"$T/blog/data" && umount_vol "$T/blog" &&
    mount_cold blog blog branch=main,ro || bail 'no second volume'
outputs 'another volume has its own data' blog cat "$T/blog/data"
ok 'a change by its URL passes over a read-only mount' pagefs snapshot create one -V "$url/blog"
umount_vol "$T/blog"
ok 'what a killed reader has left is removed' \
    wait_for 60 eval "same r && test ! -e '$T/$second/reader.ro-killed'"

# ---- readers that hang and lag -------------------------------------------------------------------

hang "${pid[$second]}" "$T/store/shop"
ok 'a reader hangs: the others answer' same r
write w 160000 && mount_cold new shop branch=main,ro || bail 'no mount'
kill -STOP "${keeper_pid[@]}"
kill -CONT "${pid[$second]}"
ok "... it goes on, and can't catch up: nothing old is read" same new
kill -CONT "${keeper_pid[@]}"
umount_vol "$T/new"

# ---- branches and garbage ------------------------------------------------------------------------

umount_vol "$T/w"
quietly shop retention -t 0 && quietly shop gc --now || bail 'no collection'
ok 'garbage is collected: a snapshot is as it was' same r first
ok 'a branch is restored' shop branch restore main --to first
mount_cold w shop branch=main && write w 30000 && umount_vol "$T/w" &&
    mount_cold new shop branch=main,ro || bail 'no mount'
ok '... readers have its new history' wait_for 60 others_answer new
quietly shop branch create dev && mount_cold dev shop branch=dev &&
    echo changed >"$T/dev/data/aa" && umount_vol "$T/dev" || bail 'no branch'
quietly shop branch reset dev && mount_cold dev shop branch=dev,ro
ok 'a branch that was reset is like its parent' same dev
umount_vol "$T/dev"
ok '... and is deleted' shop branch delete dev

# ---- the owner dies ------------------------------------------------------------------------------

end_process KILL "${pid[$owner]}"
ok 'the owner dies: reads go on' same new
ok '... a reader takes over' shop branch create after
ok '... and reads go on' same r first

# ---- copies end ----------------------------------------------------------------------------------

lacks_copy() { shows "$1" 'pagefs_volumes_copies 0'; }
has_copy() { ! lacks_copy "$second" || ! lacks_copy "$third"; }
has_lease() { compgen -G "$T/store/shop/readers/*"; }
ok 'a reader has a copy, and a lease on its objects' \
    wait_for 60 eval 'same new && has_copy && has_lease'
ok 'the volume is deleted' pagefs volume delete --force shop -V "pagefs://${address[$second]}"
not_ok '... and the lease has ended' has_lease
ok 'unused copies are closed' wait_for 60 eval '! has_copy'
kill "${pid[$second]}" "${pid[$third]}"
ok 'the pageservers end well' eval "wait ${pid[$second]} && wait ${pid[$third]}"
not_ok '... and leave no copy behind' compgen -G "$T/$second/reader*"

done_testing
