#!/bin/sh
# Written by pagefs; see TIMELINES in pagefs(7). Postgres runs it at the end of the next recovery,
# after the new timeline's first checkpoint. It makes that timeline begin before all WAL.
set -e
for history in pg_wal/*.history; do :; done
timeline=$(basename "$history" .history)
sed -i 's|^\([0-9][0-9]*\)\t.*|\1\t0/1\tpagefs: diverged, take a new base backup|' "$history"

# The WAL summarizer would never get past segments that belong to no timeline in the history.
for path in pg_wal/????????????????????????; do
    name=${path#pg_wal/}
    current=pg_wal/$timeline${name#????????}
    test "$path" = "$current" || rm "$path"
    # A .backup file has the same prefix, and without its status it would be archived again.
    status=pg_wal/archive_status/$name
    test -e "$current" || rm -f "$status.ready" "$status.done"
done
rm "$0"
