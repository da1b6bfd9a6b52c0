#!/bin/bash
# tier: full
# The gateway waits for a server's last checkpoint however long it takes, but only a minute for a
# session that won't end.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
. "$(dirname "$0")/../../gateway_db_lib.sh"

mkvol "$T/shop" && mount_vol "$T/shop" "$m" || bail 'no mount'
make_shop </dev/null
gateway_start --volume "$T/shop" || bail 'no gateway'
slow=$(pagefs db create slow) && stuck=$(pagefs db create stuck) || bail 'no databases'
at "$slow" 'create unlogged table t as select 1' && connect stuck "$stuck" || bail 'no servers'
slow_server=$(server_of slow) stuck_server=$(server_of stuck)
wait_for 60 pgrep -fP "$stuck_server" 'local. idle'
session=$(pgrep -fP "$stuck_server" 'local. idle')
checkpointer=$(pgrep -fP "$slow_server" checkpointer)
adopt "$session" "$checkpointer" && kill -STOP "$session" "$checkpointer"

# The slow server's minute is over first.
spawn pagefs db stop slow
wait_for 60 grep -q stopping "$m/branches/slow/data/postmaster.pid"
ok 'a server with a stuck session is stopped' pagefs db stop stuck
ok '... with a warning' grep "'stuck'.*unlogged tables" "$gateway_log"
ok 'one that is slow to save is left to finish' kill -CONT "$checkpointer"
wait_for 60 ended "$slow_server"
outputs '... and keeps its unlogged rows' 1 at "$slow" 'select count(*) from t'
done_testing
