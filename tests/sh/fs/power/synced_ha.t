#!/bin/bash
# tier: full
# pagefs ha makes a new cluster durable, and the password of its standbys.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_postgres
. "$(dirname "$0")/trace.sh"

served_plain_up || bail 'no pageserver'
mkdir "$T/a" && install -do postgres "$T/run"
spawn "${traced_alone[@]}" pagefs ha run "pagefs://$ps_address" "$T/a" --initdb --node a \
    -o "local=$T/state,log=$T/mount.log" --health "127.0.0.1:$(free_port)" \
    --set "unix_socket_directories=$T/run" --set "port=$(free_port)" \
    --set listen_addresses=127.0.0.1
agent=$!
is_primary() { [[ $(pagefs ha status "$T/a") = 'a: primary'* ]]; }
wait_for 120 is_primary && wait_for 60 test -s "$T/a/.pagefs-replication" ||
    bail "$(<"$T/spawn.$agent.log")"
end_process TERM "$agent"

durable 'a new cluster, before it is started' 'a/data' --journal 'a/.*' \
    --before 'create a/data/pagefs-postgres.log'
durable 'the password' 'a/.pagefs-replication' --journal 'a/.pagefs-replication'
done_testing
