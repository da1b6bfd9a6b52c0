#!/bin/bash
# tier: full
# A load into a volume in object storage: merges keep the layers of appended pages, so these are
# uploaded once, and the status says what the writer has waited for.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../remote.sh"
need_mounts
need jq python3

counter() { pagefs status --json "$T/a" | jq -e ".branches[0].store.$1"; }
# rows N: 42 MB each
rows() { seq "${1}00000000" "${1}04200000"; }
largest_layer() { find "$T/store" -name '*.delta' -printf '%s %P\n' | sort -n | tail -n1; }

mkfs.pagefs "$s" >/dev/null && on a "$T/m" -o branch=main,flush_journal=38 || bail 'no mount'
rows 1 >"$T/m/table" && sync "$T/m/table"
ok 'the first part of a load is flushed' wait_for 60 counter 'flushes == 1'
has_large_layer() { largest_layer | awk '$1 > 500000 { found = 1 } END { exit !found }'; }
ok '... and uploaded' wait_for 60 has_large_layer
first=$(largest_layer)

for part in 2 3 4 5; do rows $part; done >>"$T/m/table" && sync "$T/m/table"
ok 'the load is merged' wait_for 120 counter 'merges > 0'
ok '... without reading most of it' counter 'merged_bytes_in < 15000000'
ok '... because its layers are kept' counter 'merged_bytes_kept > 140000000'
for name in commit_busy flush_busy merge_busy sync_wait; do
    ok "the status has counted ${name}_ns" counter "${name}_ns > 0"
done
ok 'unmounted' umount_vol "$T/m"
ok 'the first upload still serves' grep -qxF "${first#* }" <(named "$T/store")

rm -rf "$T/a"
ok 'another machine mounts the volume' on b "$T/m" -o branch=main
is "$(cksum <"$T/m/table")" "$(for part in {1..5}; do rows "$part"; done | cksum)" \
    '... and reads the load'
ok 'all objects are whole' pagefs check --objects "$T/b"
umount_vol "$T/m"
done_testing
