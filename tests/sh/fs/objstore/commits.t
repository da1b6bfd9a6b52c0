#!/bin/bash
# tier: full
# A commit on production is in the bucket when fsync returns. No round is due in these mounts, so
# only the commits themselves can have brought their data there.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
bucket_up
m=$T/m
branches=$m/.pagefs/branches
mount_as() { on "$1" "${3-$m}" -o "branch=main,journal_upload_interval=1h${2:+,$2}"; }
commit_lines() { for line in $(seq "$1" "$2"); do commit "${3-$m}/orders" "$line" || return; done; }
requests() { grep -cE "^(${1-[A-Z]+}) " "$store_log"; }
in_dir() { # NAME [KEY OPTION]: a new volume in a directory, whose objects the test can reach
    s=file://$T/store/$1 store=$T/store/$1
    rm -rf "$T"/{a,b,c}{,.log}
    mkdir "$store"
    test -z "${2-}" || quietly pagefs objstore key create "$s" -o "$2"
    quietly mkfs.pagefs ${2:+-o "$2"} "$s" || bail 'no volume'
}
tail_objects() { find "$store/branches" -regex '.*/journal/[0-9a-f]*-[0-9a-f]*' | sort; }

# ---- one request ---------------------------------------------------------------------------------

new_volume plain
mount_as a || bail 'no mount'
mkdir "$branches/copy" && commit "$m/orders" 0 && quietly pagefs gc -V "$m"
before=$(requests)
commit_lines 1 20
is $(($(requests) - before)) 20 'a commit takes one request'
before=$(requests)
commit_lines 1 20 "$branches/copy" && sync "$m/orders"
is $(($(requests) - before)) 0 '... but none on a copy, or without new data'
python3 - "$m/orders" <<'END'
import os, sys
os.write(os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND | os.O_DSYNC), b"21\n")
END
outputs 'a reader has each commit, also by O_DSYNC' "$(seq 0 21)" in_bucket main/orders
noise "$m/table" 40
sum=$(cksum <"$m/table")
lose a "$m"
ok '... a check finds no fault' pagefs check --objects "$s"
quietly pagefs backup restore "$s" "$T/fetched"
outputs '... a copy of the bucket has them' "$(seq 0 21)" pagefs cat -V "$T/fetched" main:orders
quietly pagefs backup create "$s" s3://plain/backup
outputs '... and a backup' "$(seq 0 21)" pagefs cat -V s3://plain/backup main:orders
ok 'a takeover needs no consent' mount_as b takeover || bail 'it is lost'
outputs '... and has each commit' "$(seq 0 21)" cat "$m/orders"
is "$(cksum <"$m/table")" "$sum" '... also one of several segments'
says 'has all its commits' '... and says so' cat "$T/b.log"
umount_vol "$m"

on b "$m" -o branch=main || bail 'no mount'
commit "$m/orders" 22 && quietly pagefs sync "$m"
before=$(requests 'PUT|POST|DELETE')
sleep 3 # three rounds
is "$(requests 'PUT|POST|DELETE')" "$before" 'an idle volume makes no writes'
lose b "$m"

# ---- the store is away ---------------------------------------------------------------------------

new_volume away
metrics=127.0.0.1:$(free_port)
mount_as a "metrics=$metrics,threads=1" || bail 'no mount'
mkdir "$branches/copy" && commit "$m/orders" 0 && commit "$m/prices" 7
store_goes_away
spawn commit "$m/orders" 1
writer=$!
sleep 1 # until it waits
ok 'a commit that waits leaves a thread to others' timeout -s KILL 30 ls "$m" || bail 'it hangs'
says_why() {
    sync -d "$m/prices" # it has nothing new, so it succeeds, which mustn't hide the problem
    pagefs status "$m" | grep -E 'PROBLEM.*commits of branch main have been waiting'
}
ok 'without the store, status says that commits wait' wait_for 60 says_why
ok '... which they do' alive "$writer"
says 'commits have been waiting.*503$' '... health, too' curl -sw '%{http_code}' "$metrics/health"
outputs '... reads go on' 7 timeout 30 dd if="$m/prices" iflag=direct status=none
ok '... and so do copies' timeout 30 dd if=/dev/zero of="$branches/copy/file" count=1 conv=fsync
ok '... which can be deleted' timeout 30 pagefs branch delete -V "$m" copy
spawn dd if=/dev/zero of="$m/other" count=1 conv=fsync
impatient=$!
wait_for 30 test -s "$m/other" && sleep 1 && kill "$impatient"
ok '... a program that waits can be killed' wait_for 60 ended "$impatient"
store_returns
ok 'the commit succeeds with the store' wait "$writer"
not_ok '... and the problem is over' says_why

for harm in lose-reply late-500 duplicate cut-request; do
    echo "$harm 3 PUT" >"$T/harm"
    ok "commits succeed despite $harm" commit_lines 2 11
done
store_goes_away
spawn commit "$m/orders" never
writer=$!
wait_for 60 says_why >/dev/null
cd / && kill "${daemon_of[$m]}"
not_ok 'a commit that waits fails when the mount is ended' wait "$writer"
kill9_daemon "$T/a" 2>/dev/null
umount_vol "$m"
store_returns
outputs '... and the bucket has all others' "$(seq 0 11 && seq 2 11 && seq 2 11 && seq 2 11)" \
    in_bucket main/orders

in_dir first
mount_as a || bail 'no mount'
mv "$store/root" "$T/root"
spawn commit "$m/orders" 1
writer=$!
ok 'a first commit waits for a round, which fails' wait_for 60 grep "can't be uploaded" "$T/a.log"
mv "$T/root" "$store/root"
ok "... but not for the next round's time" wait_for 60 ended "$writer"
lose a "$m"

# ---- names ---------------------------------------------------------------------------------------

# survives WHAT LINES: what main has now is also there on the next machine.
survives() {
    lose a "$m"
    mount_as a takeover || bail 'it is lost'
    outputs "$1" "$2" cat "$m/orders"
}
new_volume names
mount_as a || bail 'no mount'
commit_lines 1 3 && quietly pagefs snapshot create -V "$m" three && commit "$m/orders" wrong
quietly pagefs branch restore -V "$m" main --to three && commit "$m/orders" 4
survives 'a commit after a restore is found in main' "$(seq 4)"
outputs '... and the snapshot of unpublished commits is there' "$(seq 3)" \
    cat "$m/.pagefs/snapshots/three/orders"
commit "$m/orders" 5 && mkdir "$branches/next" && commit "$branches/next/orders" 6
quietly pagefs branch promote -V "$m" next && commit "$m/orders" 7
survives '... after a promotion, too' "$(seq 7)"
quietly pagefs branch restore -V "$m" main --to three
survives 'a restore needs no commit after it' "$(seq 3)"
mkdir "$branches/last" && commit_lines 4 7 "$branches/last"
quietly pagefs branch promote -V "$m" last
survives '... nor does a promotion' "$(seq 7)"
mkdir "$branches/shop" && quietly pagefs branch protect -V "$m" shop
commit_lines 8 9 "$branches/shop"
quietly pagefs branch unprotect -V "$m" shop && mv "$branches/shop" "$branches/store" &&
    quietly pagefs branch protect -V "$m" store && commit "$branches/store/orders" 10
survives 'a protected branch is production' "$(seq 7)"
outputs '... and its commits are under its new name' "$(seq 10)" cat "$branches/store/orders"
lose a "$m"

# ---- two writers ---------------------------------------------------------------------------------

(umask 077 && head -c 32 /dev/urandom >"$T/key")
for kind in plain encrypted; do
    key=''
    test "$kind" = plain || key=key_file=$T/key
    in_dir "$kind" "$key"
    key=${key:+store_$key}
    mount_as a "$key" && commit_lines 1 5 || bail 'no mount'
    mount_as b "takeover${key:+,$key}" "$T/b.m" && commit_lines 6 300 "$T/b.m" || bail 'no takeover'
    quietly pagefs gc --now -V "$T/b.m"
    is "$(tail_objects | wc -l)" 1 "$kind: short pieces are combined and removed; the closer stays"
    umount_vol "$T/b.m"
    fails 1 'Read-only' '... so the old writer acknowledges nothing' commit "$m/orders" old
    lose a "$m"
    mount_as c "$key" || bail 'no mount'
    outputs '... and all commits of both are there' "$(seq 300)" cat "$m/orders"
    umount_vol "$m"
done

new_volume busy
mount_as a journal_upload_interval=1 && commit "$m/orders" 0 || bail 'no mount'
keep_ledger() { for ((n = 1; ; n++)); do commit "$m/orders" "$n" && echo "$n" || return 0; done; }
keep_ledger >"$T/ledger" 2>/dev/null &
writer=$!
adopt "$writer"
wait_for 60 grep -qx 20 "$T/ledger"
ok 'a busy writer is taken over from' mount_as b takeover "$T/b.m"
ok '... and stops' wait_for 60 ended "$writer"
outputs '... and all that it has acknowledged is there' "$(<"$T/ledger")" \
    sed -n "2,$(($(wc -l <"$T/ledger") + 1))p" "$T/b.m/orders"
lose a "$m"
umount_vol "$T/b.m"

# ---- consent -------------------------------------------------------------------------------------

take_over() {
    pagefs takeover "$@" -o "branch=main,local=$T/b,cache_dir=$T/cache,log=$T/b.log" "$s" "$m" &&
        daemon_of[$m]=$(daemon_pid "$T/b") && adopt "${daemon_of[$m]}"
}
for option in max_upload_lag=1h max_upload_lag=never offline; do
    in_dir "${option#*=}"
    mount_as a "$option" && commit "$m/orders" 1 && quietly pagefs sync "$m" || bail 'no mount'
    commit "$m/orders" 2
    is "$(tail_objects | wc -l)" 0 "with $option, a commit doesn't wait"
    lose a "$m"
    root=$(<"$store/root")
    fails 1 'may lack commits.*--ignore loss' '... so a takeover is refused' take_over
    is "$(<"$store/root")" "$root" '... and changes nothing'
    tells 0 'newest data of branch main is from' '... unless the loss is accepted' \
        take_over --ignore loss
    outputs '... which is that commit' 1 cat "$m/orders"
    umount_vol "$m"
done

in_dir switch
mount_as a max_upload_lag=never && commit "$m/orders" 1 || bail 'no mount'
kill9_daemon "$T/a" && umount_vol "$m"
mount_as a && commit "$m/orders" 2 || bail 'no mount'
lose a "$m"
ok 'a mount without the option makes the volume safe again' take_over
outputs '... with the earlier commits' "$(seq 2)" cat "$m/orders"
umount_vol "$m"

# ---- lost objects --------------------------------------------------------------------------------

in_dir gap
mount_as a && commit_lines 1 9 || bail 'no mount'
lose a "$m"
cp -a "$store" "$T/whole"
rm "$(tail_objects | sed -n 4p)"
prints 4 'missing' 'a check reports a piece that a tail has lost' pagefs check --objects "$s"
fails 1 'lost or damaged commits.*--ignore loss' '... a takeover needs consent' take_over
prints 4 'LOST: branch main' '... and so does a recovery' pagefs recover --takeover "$s"
mkdir "$T/backup"
tells 1 'lost or damaged commits' '... a backup fails' pagefs backup create "$s" "file://$T/backup"
cp -aT "$T/whole" "$store"
printf x | dd of="$(tail_objects | tail -n1)" bs=1 seek=70 conv=notrunc status=none
fails 1 'lost or damaged commits' 'a takeover needs consent if the last piece is damaged' take_over
prints 4 'LOST: branch main' '... which a recovery finds, too' pagefs recover --takeover "$s"
quietly take_over --ignore loss
outputs '... with consent, the commits before it are there' "$(seq 8)" cat "$m/orders"
umount_vol "$m"

in_dir rootless
mount_as a && commit_lines 1 9 && quietly pagefs sync "$m" && quietly pagefs gc --now -V "$m" &&
    commit_lines 10 19 || bail 'no mount'
rm "$store/root"
ok 'a lost root is recovered' pagefs recover --takeover "$s"
outputs '... with each commit' "$(seq 19)" pagefs cat -V "$s" main:orders
fails 1 'Read-only' '... and the old writer acknowledges no other' commit "$m/orders" old
lose a "$m"

in_dir unnoticed
mount_as a && mkdir "$branches/copy" && commit "$branches/copy/file" 1 && commit "$m/orders" 1 &&
    quietly pagefs sync "$m" && commit_lines 2 4 || bail 'no mount'
rm "$(tail_objects | tail -n2 | head -n1)"
quietly pagefs sync "$m" -b copy
outputs "a sync of any branch mends a tail" "$(seq 4)" in_bucket main/orders
lose a "$m"

in_dir back
mount_as a && commit_lines 1 3 && cp -a "$store" "$T/earlier" && commit_lines 4 6 &&
    quietly pagefs sync "$m" || bail 'no mount'
find "$store" -type f -delete && cp -aT "$T/earlier" "$store"
commit_lines 7 9 && quietly pagefs sync "$m" && commit "$m/orders" 10
survives 'a store that has gone back gets the commits again' "$(seq 10)"
quietly pagefs gc --now -V "$m"
quietly pagefs backup restore --generation 1000000 "$s" "$T/held"
outputs '... and its own state is held, with the commits of its tail' "$(seq 3)" \
    pagefs cat -V "$T/held" main:orders
lose a "$m"
done_testing
