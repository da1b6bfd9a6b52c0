#!/bin/bash
# tier: full
# sanitizers: address
# How many seconds the bucket lacks: production is uploaded first, the lag is reported, and
# max_upload_lag bounds it. The judge is always a machine that has only the bucket.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
bucket_up
m=$T/m
copy=$m/.pagefs/branches/copy
has_line() { in_bucket main/orders | grep -qx "$1"; }
copy_lags() { home '.branches[] | select(.name == "copy") | .lag_bytes > 8e6'; }
goes_first() { commit "$m/orders" "$1" && wait_for 30 has_line "$1" && copy_lags; }

# ---- production first ----------------------------------------------------------------------------

# The copy needs two minutes, and has layers before its first upload.
new_volume first
on a "$m" -o branch=main,store_max_send=1M,flush_journal=64,journal_upload_interval=5 ||
    bail 'no mount'
commit "$m/orders" 0
mkdir "$copy" && noise "$copy/table" 120
ok "a commit overtakes a copy's load" goes_first 1
quietly pagefs branch restore -V "$m" main --to main
ok '... also after a restore' goes_first 2
commit "$m/orders" synced
ok '... a sync of production does not wait for the copy' timeout 40 pagefs sync "$m" -b main
ok '... but is complete' has_line synced
says 'of copy, .*lacks the last [0-9]+ s .*MiB.*of main, the store has the writes up to' \
    '... status shows both' pagefs status "$m"
ok 'the loaded copy is renamed' pagefs branch rename -V "$m" copy loaded
commit "$m/orders" 3 && wait_for 30 has_line 3
commit "$m/orders" 4
ok '... production still goes first' timeout 30 pagefs sync "$m" -b main
ok '... with its last commit' has_line 4
fails 1 'No such file' '... and half a table never has the new name' in_bucket loaded/table
lose a "$m"

new_volume renamed
on a "$m" -o branch=main,store_max_send=1M || bail 'no mount'
mkdir "$copy.draft" && commit "$copy.draft/orders" 0 && mv "$copy.draft" "$copy"
quietly pagefs sync "$m"
noise "$copy/table" 120
quietly pagefs branch restore -V "$m" main --to main
ok 'a rename that the bucket has already holds nothing up' goes_first 5
lose a "$m"

# The copy's snapshot holds the catalog back for two minutes, and a round has begun to wait for it.
new_volume restored
on a "$m" -o branch=main,store_max_send=1M,max_upload_lag=4s || bail 'no mount'
commit "$m/orders" good && quietly pagefs snapshot create -V "$m" good
commit "$m/orders" bad
mkdir "$copy" "$copy.trial" && commit "$copy/orders" published && commit "$copy.trial/orders" trial
quietly pagefs sync "$m"
noise "$copy/table" 120
quietly pagefs snapshot create -V "$m" loaded --of copy
goes_first 6 || bail 'no upload'
quietly pagefs branch restore -V "$m" main --to good
ok "a restore overtakes a copy's snapshot" goes_first 7
outputs '... with the restored state' $'good\n7' in_bucket main/orders
says 'published' '... the copy is as it was' in_bucket copy/orders
fails 1 'No such file' '... without that snapshot' in_bucket ../snapshots/loaded/orders
quietly pagefs snapshot create -V "$m" later
ok "production's snapshot overtakes it, too" wait_for 30 in_bucket ../snapshots/later/orders
mkdir "$copy.next" && commit "$copy.next/orders" promoted
quietly pagefs branch promote -V "$m" copy.next
ok '... and so does a promotion' goes_first 8
outputs '... with all its writes' $'good\n7\npromoted\n8' in_bucket main/orders
kill9_daemon "$T/a" && umount_vol "$m"
ok 'the objects are consistent' pagefs check --objects "$s"
on a "$m" -o branch=main || bail 'no mount'
quietly pagefs sync "$m"
ok 'after a crash, the next mount publishes the rest' in_bucket ../snapshots/loaded/orders
umount_vol "$m"

new_volume taken
on a "$m" -o branch=main,store_max_send=1M || bail 'no mount'
commit "$m/orders" 0 && mkdir "$copy" && noise "$copy/table" 120
quietly pagefs snapshot create -V "$m" loaded --of copy
quietly pagefs branch restore -V "$m" main --to main
goes_first 9 || bail 'no upload'
kill9_daemon "$T/a" && umount_vol "$m"
ok 'another machine takes over a restore that has overtaken a copy' \
    on b "$m" -o branch=main,takeover
outputs '... with its commits' $'0\n9' cat "$m/orders"
umount_vol "$m"
on a "$m" -o branch=main || bail 'no mount'
outputs "... and the first one rescues the copy's writes" $((120 << 20)) \
    stat -c %s "$m"/.pagefs/branches/unsent-copy-*/table
lose a "$m"

# ---- the age is that of the data -----------------------------------------------------------------

new_volume age
metrics=127.0.0.1:$(free_port)
on a "$m" -o "branch=main,store_max_send=1M,max_upload_lag=never,metrics=$metrics" ||
    bail 'no mount'
commit "$m/orders" 0
quietly pagefs sync "$m"
ok 'at rest, nothing lags' home '.lag_seconds == 0'
began=$EPOCHSECONDS
noise "$m/table" 100
written=$EPOCHSECONDS
ok 'an upload that advances, but too slowly, is a problem' \
    wait_for 90 grep -q 'warn.*lacks the last .* s of branch main' "$T/a.log"
says 'PROBLEM .*lacks the last [2-9]. s of branch main' '... in the status' pagefs status "$m"
says 'lacks the last [2-9]. s.*503$' '... for health' curl -sw '%{http_code}' "$metrics/health"
says 'pagefs_home_lag_seconds [2-9][0-9]' '... and in the metrics' curl -s "$metrics/metrics"
lose a "$m"
# is_data_time: the last time in b's log is one at which a wrote, not one at which it uploaded.
is_data_time() {
    local time
    time=$(grep -Eo '(after|from) 20[-0-9T:]+Z' "$T/b.log" | tail -n1 | cut -d' ' -f2)
    time=$(date -d "${time:-none}" +%s) && test "$time" -ge "$began" -a "$time" -le "$written"
}
prints 1 'in use' 'the next machine is refused' on b "$m"
ok '... and told how old the data is' is_data_time
: >"$T/b.log"
ok 'it takes over' on b "$m" -o takeover,ignore=loss
ok '... and is told again' is_data_time
umount_vol "$m"

# ---- max_upload_lag ------------------------------------------------------------------------------

new_volume bound
on a "$m" -o branch=main,store_max_send=2M,store_timeout=3s,max_upload_lag=4s || bail 'no mount'
mkdir "$copy"
noise "$m/table" 16
ok 'a bulk writer is slowed to the speed of the link' home '.lag_bytes < 6e6'
quietly pagefs sync "$m"
write_times() { while commit "$m/orders" "$EPOCHSECONDS"; do sleep 0.1; done 2>/dev/null; }
echo '503 1 PUT' >"$T/harm"
write_times &
writer=$!
adopt "$writer"
wait_for 60 home '.lag_seconds >= 9'
end_lsn() { pagefs status -j "$m" | jq -r '.branches[] | select(.name == "main") | .store.head'; }
stopped_at=$(end_lsn)
says 'its writers wait' 'without the store, status says why writers wait' pagefs status "$m"
ok '... a copy can be written' timeout 30 dd if=/dev/zero of="$copy/file" count=1 conv=fsync
# shellcheck disable=SC2016 # for awk
says '^[0-5]$' '... no more than 4 s are at risk' \
    awk 'NR == 1 { first = $1 } END { print $1 - first }' \
    "$m/.pagefs/snapshots/main@${stopped_at/\//-}/orders"
rm "$T/harm"
goes_on() { test "$(end_lsn)" != "$stopped_at"; }
ok '... they go on with the store' wait_for 60 goes_on
echo '503 1 PUT' >"$T/harm"
wait_for 60 home '.lag_seconds >= 6'
cd / && kill "${daemon_of[$m]}" "$writer"
ok '... and do not keep a signal from ending the mount' wait_for 60 ended "${daemon_of[$m]}"
mkvol "$T/plain"
mkdir "$T/plain.m"
fails 1 "isn't uploaded" 'the option is refused where it would do nothing' \
    mount.pagefs "$T/plain" "$T/plain.m" -o max_upload_lag=5s
done_testing
