#!/bin/bash
# tier: full
# Wherever the quickstart is interrupted, `make quickstart-stop` leaves nothing of it.
. "$(dirname "$0")/../../lib.sh"
need_postgres
need setsid runuser

export QUICKSTART_DIR=$T/quickstart
quickstart=$top/tools/quickstart.sh dir=$QUICKSTART_DIR

# interrupt COMMAND…: kill the quickstart once this succeeds. Its daemons stay.
interrupt() {
    spawn setsid "$quickstart" start
    local script=$!
    wait_for 120 "$@" || bail "$(<"$T/spawn.$script.log")"
    kill -KILL -- "-$script" && wait "$script" 2>/dev/null
    mount=$(sed -n '1s/^pid=//p' "$dir/volume/lock") server=$(head -n1 "$dir/server.id" 2>/dev/null)
    adopt "$mount"
    test -z "$server" || adopt "$server"
}
is_removed() { "$quickstart" stop && test ! -e "$dir" && ended "$mount"; }

interrupt test -e "$dir/pgdata/PG_VERSION"
ok 'stopped during initdb' is_removed

interrupt test -s "$dir/server.id"
rm "$dir/server.id"
ok 'stopped before it has noted its server' is_removed
ok '... which has ended' ended "$server"

interrupt test -s "$dir/server.id"
kill -KILL "$mount" && pg_kill9 "$server" && umount -l "$dir/pgdata"
interrupt test ! -e "$dir/server.id" -a -e "$dir/pgdata/PG_VERSION"
ok 'begun again after a reboot, and stopped' is_removed

mkdir "$dir"
ok 'stopped when it has only made its directory' is_removed
ok 'stopped twice' is_removed

mkdir "$dir" && touch "$dir/other"
fails 1 'no quickstart' "a directory of somebody else's is refused" "$quickstart" stop
ok '... and kept' test -e "$dir/other"
done_testing
