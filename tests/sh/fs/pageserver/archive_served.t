#!/bin/bash
# tier: full
# An archived branch of a served volume leaves the pageserver, its standby and the safekeepers.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq

export PAGEFS_VOLUME=$T/m
is_archived() { pagefs branch list -j | jq -e '.branches[] | select(.name == "cold") | .archived'; }
copies() { find "$@" -type d -path '*/branches/2' | grep .; }
has_left() { ! copies "$T/a" "$T/b"* "$T"/m.state*; }
fetches() { cat "$T/a.log" "$T/b.log" | grep -c 'branches/2 was fetched'; }
segments() { find "$T"/sk1/data/volumes/*/2/journal -name '*.seg' | wc -l; }
is_trimmed() { test "$(segments)" = 1; }

sk_extra=(--trim)
several_up a b && several_start a && wait_for 60 serves a 0 && several_start b &&
    wait_for 60 stands_by b 0 && elsewhere m || bail 'no cluster'
head -c 40M /dev/urandom >"$T/data"
mkdir "$T/m/branches/cold"
dd if="$T/data" of="$T/m/branches/cold/data" bs=1M conv=fsync status=none
quietly pagefs snapshot create old --of cold
ok 'the standby has a copy of a branch' wait_for 60 copies "$T/b"*
ok 'it is archived' wait_for 60 pagefs branch archive cold
ok '... and leaves both pageservers and the mount' wait_for 60 has_left
ok '... and the safekeepers keep only its last segment' wait_for 60 is_trimmed
before=$(fetches)
ok 'it is listed' eval "pagefs tree && pagefs pg list && pagefs status && ls -l '$T/m/branches'"
is "$(fetches)" "$before" '... without being fetched'
ok 'a sync covers it' pagefs sync "$T/m"
ok '... and leaves it archived' eval 'is_archived && wait_for 60 has_left'

end_process KILL "${pid[a]}"
ok 'the standby takes over' wait_for 60 serves b 0
ok '... where it is still archived' is_archived
ok 'the mount reads it' cmp "$T/data" "$T/m/branches/cold/data"
ok '... and its snapshot' cmp "$T/data" "$T/m/snapshots/old/data"
ok '... which leaves it archived' is_archived
ok 'it is written' dd if="$T/data" of="$T/m/branches/cold/more" count=1 conv=fsync status=none
ok '... which ends that' eval '! is_archived'
umount_vol "$T/m"
done_testing
