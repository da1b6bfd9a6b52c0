#!/bin/bash
# tier: full
# sanitizers: address
# A developer's server makes a checkpoint when it comes to rest, so its copies recover nothing.
. "$(dirname "$0")/../../dev_lib.sh"
developer
main=$(dev init shop.dump 2>"$T/init.log") || bail "no database: $(<"$T/init.log")"
project=$(project_dir)
data=$project/mount/branches/main/data

redo() { me "$PGBIN/pg_controldata" "$data" | sed -n "s/^Latest checkpoint's REDO location: *//p"; }
has_passed() { test "$(at "$main" "select '$(redo)'::pg_lsn >= '$1'")" = t; }
# Processes of other tests have another directory open.
watchers() {
    local id
    for id in $(pgrep -x pagefs-rest); do
        ! readlink "/proc/$id/fd/"* 2>/dev/null | grep -qxF "$project" || echo "$id"
    done
}
has_none() { test -z "$(watchers)"; }

at "$main" 'insert into orders select generate_series(4, 100000)'
written=$(at "$main" 'select pg_current_wal_lsn()')
ok 'a checkpoint follows, although a client keeps reading' wait_for 60 has_passed "$written"
outputs 'a copy has all rows' 100000 dev run -- psql -XAtc "$count"
outputs 'a run, whose copy is thrown away, has no such process' 1 \
    dev run -- sh -c "for id in \$(pgrep -x pagefs-rest); do readlink /proc/\$id/fd/*; done |
        grep -cxF '$project'"

ok 'the project stops' dev stop
ok '... and the process ends with the server' wait_for 60 has_none
done_testing
