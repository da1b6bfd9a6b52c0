#!/bin/bash
# tier: full
# What a follower needs to resume is durable, and so is the mark that it must never resume.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"
. "$(dirname "$0")/trace.sh"

production 'autovacuum = off'
# A mount of the test's own isn't traced.
mkvol "$m.pagefs" && mount_vol "$m.pagefs" "$m" -o branch=main || bail 'no mount'
pagefs() { "${traced[@]}" "$PAGEFS_BIN/pagefs" "$@"; }
quietly follow "postgresql://app:$secret@127.0.0.1:$port" || bail 'no follower'
durable 'its settings and password' 'm.follow(/settings|/server|/server/pagefs.pgpass)?'
durable 'WAL that it has received during the copy' 'm.follow/wal/0.*' --renames

quietly follow --pause
forget_trace
quietly pagefs unfollow "$m"
durable 'the mark of a former follower' 'm/data/pagefs.follower' --journal 'm/.*' \
    --before 'remove m.follow/settings'
done_testing
