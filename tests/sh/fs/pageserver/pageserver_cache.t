#!/bin/bash
# tier: full
# A served mount keeps pages on its disk: after a restart their data isn't sent again, and whatever
# the cache holds, reads are right.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq

served_plain_up || bail 'no pageserver'
mkdir "$T/disk" && mount -t tmpfs -o size=32m tmpfs "$T/disk" || bail 'no disk'
file=$T/disk/served/objects

here() { elsewhere m "branch=main,flush_journal=1,cache_dir=$T/disk,cache_size=64${1:+,$1}"; }
again() { umount_vol "$T/m" && here; }
cache() { json_of ".disk_cache.$1" pagefs status "$T/m"; }
sent() { json_of .pageserver.sent_bytes pagefs status "$v"; }
same() { cmp "$T/copy" "$T/m/file"; }
# change MOUNT BLOCK…: write 100 bytes into each of these pages
change() {
    local block to
    for block in "${@:2}"; do
        head -c 100 /dev/urandom >"$T/bytes"
        for to in "$T/copy" "$T/$1/file"; do
            dd if="$T/bytes" of="$to" bs=8k seek="$block" conv=notrunc,fsync status=none
        done
    done
}

here || bail "$(<"$T/m.log")"
head -c 4M /dev/urandom >"$T/copy" && cp "$T/copy" "$T/m/file"
change m 1 2 511
again
before=$(sent)
ok 'what a mount has written is read after a restart' same
is "$(cache hits) $(cache misses)" '512 0' '... from its disk'
ok '... and the pageserver sends next to nothing' test $(($(sent) - before)) -lt 100000
like "$(pagefs status "$T/m")" 'disk cache .* 512 pages were read there, 0 fetched' 'status says so'
is "$(stat -c %a "${file%/*}" "$file" | xargs)" '700 600' 'only its owner may read the cache'

change m 7 7 8
again
ok 'changes of cached pages' same
is "$(cache misses)" 0 '... are in the cache, too'

umount_vol "$T/m"
ok 'a command without a mount reads' cmp "$T/copy" <(pagefs cat main:file -V "pagefs://$ps_address")
outputs '... and caches nothing' '' ls /var/cache/pagefs/served
elsewhere other branch=main,nodiskcache && change other 3 300
is "$(json_of .disk_cache pagefs status "$T/other")" null 'nodiskcache: there is none'
umount_vol "$T/other"
here
ok 'what another machine has written meanwhile is read' same
is "$(cache misses)" 2 '... and only that is fetched'

change m 4 400
end_process KILL "$(served_pid m)" && umount -l "$T/m"
rm -r "$T"/m.state.ro-* # or served_pid might name the dead process
here takeover
ok 'after kill -9 reads are right' same
ok '... and at most the last writes are fetched' test "$(cache misses)" -le 2

pagefs snapshot create -V "$T/m" past >"$T/.out" && cp "$T/copy" "$T/past"
change m 5 6
again
ok 'the past is not read from newer copies' cmp "$T/past" "$T/m/.pagefs/snapshots/past/file"
again
ok '... nor the present from older ones' same

umount_vol "$T/m"
tr '\1' '\2' <"$file" | dd of="$file" bs=4k conv=notrunc,sparse iflag=fullblock status=none
here
ok 'a damaged cache gives no damaged page' same

cat /dev/zero >"$T/disk/filler" 2>"$T/.out"
again
ok 'the cache gives way on a full disk' test "$(cache used_bytes)" -lt 100000
ok '... and reads go on' same
umount_vol "$T/m"
umount "$T/disk"
done_testing
