#!/bin/bash
# tier: full
# The disk of a pageserver or a safekeeper fails while its process lives on. Another one takes over,
# and no mount gets an error. A pageserver that can't be replaced reports the failure.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../zones.sh"
. "$(dirname "$0")/dead_disk.sh"
need pagefs-safekeeper pagefs-pageserver jq
new_disk owner standby a b c sk.c only
head -c 6M /dev/urandom >"$T/table"

many_up || bail 'no ports'
for name in a b c; do keeper_start $name || bail 'no safekeepers'; done
keepers=safekeepers=${keeper[a]}+${keeper[b]}+${keeper[c]}

# fill NAME: mount $ps_address with a table that only pageservers have.
fill() {
    elsewhere "$1" branch=main,flush_journal=2 &&
        dd if="$T/table" of="$T/$1/table" bs=1M conv=fsync status=none && umount_vol "$T/$1" &&
        elsewhere "$1" branch=main,cache=direct,nodiskcache && quietly pagefs sync "$T/$1" ||
        bail 'no table'
}
# goes_on NAME
goes_on() {
    ok '... the mount reads everything' cmp "$T/table" "$T/$1/table"
    ok '... and commits' commit "$T/$1/orders" paid
    ok '... which reaches the bucket' wait_for 120 pagefs sync "$T/$1"
}

# ---- one volume ----------------------------------------------------------------------------------

# start_one NAME: its files are below $T/NAME.
start_one() {
    pagefs-pageserver "file://$T/bucket" --listen "${address[$1]}" \
        -o "$keepers,standby,local=$T/$1/local,cache_dir=$T/$1/cache,flush_journal=2" \
        </dev/null >"$T/$1.log" 2>&1 &
    pid[$1]=$!
    adopt "$!"
}
mkdir "$T/bucket" "$T/heir" && mkvol "file://$T/bucket" || bail 'no volume'
for name in owner standby heir; do address[$name]=127.0.0.1:$(free_port); done
start_one owner && wait_for 60 serves owner 0 || bail 'no owner'
for name in standby heir; do
    start_one $name && wait_for 60 stands_by $name 0 || bail 'no standby'
done
ps_address=${address[owner]}+${address[standby]}+${address[heir]}
fill one

fail_disk standby
ends_for_its_disk 'a standby with a failed disk' "${pid[standby]}" "$T/standby.log"
fail_disk owner
pass "the owner's disk fails"
goes_on one
ends_for_its_disk 'the owner' "${pid[owner]}" "$T/owner.log"
umount_vol "$T/one"

# ---- many volumes --------------------------------------------------------------------------------

for name in a b c; do server_start $name readers=3 || bail 'no pageservers'; done
quietly pagefs volume create shop -V "$url" && wait_for 60 has_readers shop 3 || bail 'no volume'
read -r owner reader _ < <(readers_of shop)
ps_address=$hosts/shop
fill many
cmp "$T/table" "$T/many/table" || bail 'not read'

fail_disk "$reader"
ok "a reader's disk fails: the mount reads everything" cmp "$T/table" "$T/many/table"
ends_for_its_disk 'the reader' "${pid[$reader]}" "$T/$reader.log"
fail_disk "$owner"
pass "the disk of a volume's owner fails"
goes_on many
ends_for_its_disk 'the owner' "${pid[$owner]}" "$T/$owner.log"
says "${address[$owner]} +AWAY" 'the status names it' pagefs cluster status -V "$url"

# ---- a safekeeper --------------------------------------------------------------------------------

fail_disk sk.c
ends_for_its_disk 'an idle safekeeper' "${keeper_pid[c]}" "$T/spawn.${keeper_pid[c]}.log"
goes_on many
umount_vol "$T/many"

# ---- a volume in a directory ---------------------------------------------------------------------

v=$T/only/volume ps_address=127.0.0.1:$(free_port) metrics[only]=127.0.0.1:$(free_port)
mkvol "$v" || bail 'no volume'
spawn pagefs-pageserver "$v" --listen "$ps_address" \
    -o "safekeepers=${keeper[a]},metrics=${metrics[only]},flush_journal=2"
server=$!
wait_for 60 accepts "${metrics[only]}" || bail 'no pageserver'
elsewhere last branch=main,flush_journal=2 &&
    dd if="$T/table" of="$T/last/table" bs=1M conv=fsync status=none && umount_vol "$T/last" &&
    elsewhere last branch=main,ro,cache=direct,nodiskcache || bail 'no table'
fail_disk only
spawn cmp "$T/table" "$T/last/table"
reading=$!
ok 'the only pageserver of a directory fails /health' wait_for 60 is_unhealthy "${metrics[only]}"
ok '... a metric says why' wait_for 60 reports_disk "${metrics[only]}"
ok '... it keeps running' alive "$server"
ok '... and a read waits instead of failing' wait_for 60 grep -q 'reads wait.*disk' "$T/last.log"
says 'PROBLEM.*disk under .* has failed' "... which the mount's status explains" \
    pagefs status "$T/last"
ok '... and the read still waits' alive "$reading"
end_process KILL "$(served_pid last)"

done_testing
