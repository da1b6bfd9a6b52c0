#!/bin/bash
# tier: full
# A served mount's writers are slowed while the pageserver's merges are behind, and only then.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts

stalls() { pagefs status --json "$T/m" | jq -e '.branches[0].store.merge_stalls'; }

# Each MiB becomes a run on the pageserver.
write() { dd if=/dev/urandom of="$T/m/file" bs=1M count="$1" oflag=dsync status=none; }
write_is_slowed() {
    local before
    before=$(stalls) && write 2 && (($(stalls) > before))
}
write_is_not_slowed() {
    local before
    before=$(stalls) && write 2 && (($(stalls) == before))
}

served_plain_up && ps_kill || bail 'no volume'
ps_options+=,flush_journal=1M
PAGEFS_FAILPOINT=merge-layer-made:1:hang ps_start &&
    elsewhere m branch=main,flush_journal=1M || bail 'no mount'

ok 'a few runs' write 12
is "$(stalls)" 0 '... slow nobody'
ok 'many runs behind a merge slow the writer' wait_for 60 write_is_slowed

# This needs no page from the pageserver, and fills no memtable.
append_is_not_slowed() {
    local before
    before=$(stalls) && head -c 8192 /dev/urandom >&3 && (($(stalls) == before))
}
exec 3>"$T/m/log"
ps_kill
ok '... but not while the pageserver is away' wait_for 40 append_is_not_slowed
exec 3>&-
ps_start || bail 'no pageserver'
ok '... nor once they are merged' wait_for 60 write_is_not_slowed
done_testing
