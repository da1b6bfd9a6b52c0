#!/bin/bash
# tier: full
# postgres: each version
# A replica comes back on its port and with its settings, however it has ended.
# sanitizers: address
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../renewal.sh"
need curl

record=$B/main-replica/pg/pagefs.replica
start() { pagefs pg start main-replica "$@"; }
stop() { quietly pagefs pg stop main-replica; }
settings() {
    wait_for 60 is_streaming && sql "$second" "select current_setting('work_mem'),
        current_setting('max_connections'), current_setting('app.note', true)"
}
odd="it's \"a\" b\\c"

mkvol "$V" && mount_vol "$V" "$M" && start_primary 10 && quietly pagefs pg stop main &&
    quietly pagefs pg start main -p "$first" --set max_connections=20 &&
    start_replica --set work_mem=7MB --set max_connections=20 --set "app.note=$odd" ||
    bail 'no servers'

stop
tells 0 "keeps its earlier --set values for work_mem.*port $second|port $second.*keeps" \
    'a start without options' start
outputs '... has the port and the settings of the last one' "7MB|20|$odd" settings
outputs '... and no other branch is offered that port' "$second" field_of main-replica port

pid=$(server_of main-replica)
mapfile -t family < <(echo "$pid" && pgrep -P "$pid")
end_process KILL "${family[@]}"
quietly start
outputs 'the same after a kill' "7MB|20|$odd" settings

PAGEFS_FAILPOINT=renewal-named pagefs pg renew main-replica --end-idle-sessions >"$T/.out" 2>&1
quietly start
outputs '... and after a renewal that was killed' "7MB|20|$odd" settings

# The replica is stopped first: on Postgres 13, it would end by itself when it replays the change.
stop && quietly pagefs pg stop main &&
    quietly pagefs pg start main -p "$first" --set max_connections=40 && quietly start
outputs "a recorded limit rises with the primary's" "7MB|40|$odd" settings

stop
fails 1 'nonsense' 'a start that fails' start --set work_mem=nonsense
spawn python3 -m http.server --bind 127.0.0.1 --directory "$T" "$second"
squatter=$!
wait_for 60 curl -so /dev/null --noproxy '*' "http://127.0.0.1:$second/"
fails 1 "$second" 'if its port is taken, it gets no other' start --set listen_addresses=127.0.0.1
end_process KILL "$squatter"
quietly start
outputs '... and neither changes the record' "7MB|40|$odd" settings

stop
tells 0 'no longer has its earlier --set values for app.note, max_connections' \
    '--set replaces all recorded values' start --set work_mem=9MB
stop && quietly start
like "$(settings)" '^9MB\|[0-9]+\|$' '... for good'
stop && quietly start --port "$second"
like "$(settings)" '^4MB\|' 'a start with --port has no settings but its own'
stop && quietly start --set work_mem=9MB --set "app.note=$odd"

quietly pagefs branch create child --from main-replica
run pagefs pg start child
unlike "$out" "port $second|as a replica" 'the record means nothing in a copy'
quietly pagefs pg stop child && quietly pagefs branch delete child

# Version 0.7 has written one line, and kept its options for renewals in another file.
sed -i 2d "$record"
echo "$(field_of main-replica id) 3600000000000 1" >"$B/main-replica/pg/pagefs.renewal"
stop && quietly start
like "$(settings)" "^9MB\\|.*\\|it's \"a\" b.c$" \
    'a replica of version 0.7 comes back as it ran, too'
ok '... and can be renewed' pagefs pg renew main-replica
json '[.renew_after_ns, .end_idle_sessions]' '[3600000000000,true]' '... with its old options' \
    sed 1d "$record"

stop && quietly pagefs pg stop main &&
    quietly pagefs pg start main -p "$first" --set max_connections=40 && quietly start
wait_for 60 is_streaming
tells 0 'lacks what the old one had on its command line: max_connections.*replica had.*work_mem' \
    "a promotion names the primary's settings that are lost" pagefs pg promote main-replica
quietly pagefs pg stop main
umount_vol "$M"
done_testing
