#!/bin/bash
# tier: full
# The disk of a pageserver: its writers get ENOSPC before it is full, df shows its room, a backlog
# that is larger is applied in pieces, and small branches cost it little.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver

mkdir "$T/disk" "$T/store"
mount -t tmpfs -o size=64M disk "$T/disk" || skip_all 'needs a tmpfs'
keeper=127.0.0.1:$(free_port) ps_address=127.0.0.1:$(free_port)
spawn pagefs-safekeeper --id 1 --data-dir "$T/sk" --listen "$keeper" --reserve 16M
wait_for 60 accepts "$keeper" || bail 'no safekeeper'

head -c 80M /dev/urandom >"$T/random"
fill() { dd if="$T/random" of="$1" bs=1M count="${2:-80}" conv=fsync status=none; } # FILE [MIB]
df_mib() { df -m --output="$1" "$2" | awk 'END { print $1 }'; }                     # FIELD DIR
df_is() { test "$(df_mib "$1" "$4")" "$2" "$3"; } # FIELD -eq MIB DIR
has_written() { awk '/^wchar/ { exit $2 == 0 }' "/proc/$1/io"; }
bytes_read() { awk '/^rchar/ { print $2 }' "/proc/$ps_pid/io"; }

# ---- a volume in a directory ---------------------------------------------------------------------

ln -s "$T/volume.log" "$T/disk/volume.log"
v=$T/disk/volume ps_options=safekeepers=$keeper
mkvol "$v" && ps_start && elsewhere m branch=main || bail 'no served volume'
export PAGEFS_VOLUME=$T/m
ok "df shows the size of the pageserver's disk" wait_for 60 df_is size -eq 64 "$T/m"
ok '... and its room' df_is avail -le "$(df_mib avail "$T/disk")" "$T/m"
fails 1 'No space' '... beyond which nothing is allocated' fallocate -l 100M "$T/m/large"

exec 3>"$T/m/early"
ps_kill
is "$(df_mib size "$T/m")" 64 'df answers while the pageserver is away'
head -c 8M "$T/random" >&3 &
writer=$!
exec 3>&-
ok '... a writer goes on' wait_for 60 has_written "$writer"
ok '... until it has used up its grant, and then waits' alive "$writer"
rm "$v/granted" && mkdir "$v/granted"
ok '... for a pageserver' ps_start
ok "... also while that can't record a grant" wait_for 60 grep -q 'can be granted' "$v.log"
rmdir "$v/granted"
ok '... without an error' wait "$writer"

quietly pagefs branch create one && quietly pagefs branch create two
elsewhere one branch=one && elsewhere two branch=two || bail 'no mounts'
touch "$T/one/f" "$T/two/f"
fill "$T/one/f" 2>"$T/one.err" &
writer=$!
fails 1 'No space' 'a writer gets ENOSPC' fill "$T/two/f"
wait "$writer"
like "$(<"$T/one.err")" 'No space' '... and so does another at the same time'
ok '... not long before' test "$(cat "$T/one/f" "$T/two/f" | wc -c)" -gt 5000000
for name in one two; do
    sync "$T/$name/f"
    quietly elsewhere "$name.ro" "ro,branch=$name"
    ok "... all that $name has written is served" cmp "$T/$name/f" "$T/$name.ro/f"
    umount_vol "$T/$name.ro"
    ok '... and can be removed' rm "$T/$name/f"
    ok '... durably' umount_vol "$T/$name"
done
ok 'history can be collected' pagefs gc
quietly pagefs branch delete one
ok 'the branches can be deleted' pagefs branch delete two
ok '... which makes room' wait_for 60 df_is avail -ge 30 "$T/m"
ok '... for writing' fill "$T/m/late" 4

for dir in "$T"/m/.pagefs/branches/b{1..20}; do mkdir "$dir" && echo y >"$dir/f"; done
fill "$T/m/.pagefs/branches/b2/f" 3 && quietly pagefs gc
quietly pagefs branch set b1 --quota 10M
ok 'df shows the quota of a branch' wait_for 60 df_is size -eq 10 "$T/m/.pagefs/branches/b1/f"
umount_vol "$T/m"
end_process TERM "$ps_pid"
ps_start
export PAGEFS_VOLUME=pagefs://$ps_address
quietly pagefs branch list
before=$(bytes_read)
quietly pagefs branch list
ok 'a list of small, closed branches reads little' test $(($(bytes_read) - before)) -lt 2000000
ps_kill
rm -r "$v"

# ---- a volume in object storage ------------------------------------------------------------------

mkfs.pagefs -q "$store"
ps_options+=,local=$T/disk/local,cache_dir=$T/cache
spawn pagefs-pageserver "$store" --listen "$ps_address" -o "$ps_options"
ps_pid=$!
wait_for 60 serves "spawn.$ps_pid" 0 && elsewhere s branch=main || bail 'no volume in a store'
ok "object storage isn't limited by that disk" wait_for 60 df_is avail -gt 1000000000 "$T/s"
exec 3>"$T/s/f"
hang "$ps_pid" "$T/store"
cat "$T/random" >&3
exec 3>&-
kill -CONT "$ps_pid"
ok '... more than it holds is written while the pageserver hangs' sync "$T/s/f"
ok '... which catches up' elsewhere reader ro,branch=main
ok '... with all of it' cmp "$T/random" "$T/reader/f"
umount_vol "$T/reader"
umount_vol "$T/s"

done_testing
