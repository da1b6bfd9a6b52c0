#!/bin/bash
# tier: full
# A served mount loses no more than the pages that its pageserver has given up.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts

attach() { elsewhere m "branch=main,cache=direct,cache_dir=$T/cache"; }
head -c 512K /dev/urandom >"$T/want"
served_plain_up && attach && cp "$T/want" "$T/m/file" && umount_vol "$T/m" &&
    pagefs cat -V "pagefs://$ps_address" main:file | cmp - "$T/want" &&
    quietly pagefs gc -V "$v" || bail 'no layer'
attach && cmp "$T/want" "$T/m/file" && umount_vol "$T/m" || bail 'no disk cache'
end_process TERM "$ps_pid"
flip "$(find "$v/branches/1/layers" -type f -size +400k)" 150000
ps_start && attach && touch "$T/m/other" && umount_vol "$T/m" &&
    pagefs cat -V "pagefs://$ps_address" main:other &&
    quietly pagefs gc --ignore damage -V "$v" || bail 'no merge'
tells 4 "can't be read: .*lost with a damaged block" 'a check says why pages are unreadable' \
    pagefs check "pagefs://$ps_address"
attach || bail 'no mount'

ok 'a page is read whose cached neighbours are lost' cmp -n 8192 "$T/want" "$T/m/file"
fails 2 'Input/output error' '... which give EIO' cmp "$T/want" "$T/m/file"
truncate -s 8K "$T/want" "$T/m/file" && truncate -s 512K "$T/want" "$T/m/file"
ok '... until a truncation hides them' cmp "$T/want" "$T/m/file"
for file in "$T/want" "$T/m/file"; do
    for page in {12..24}; do
        echo new | dd of="$file" bs=8k seek="$page" conv=notrunc status=none
    done
done
umount_vol "$T/m" && attach || bail 'no mount'
ok '... and parts of them can be written' cmp "$T/want" "$T/m/file"
umount_vol "$T/m"
done_testing
