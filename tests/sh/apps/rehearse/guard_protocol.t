#!/bin/bash
# tier: full
# sanitizers: yes
# A rehearsal's command is stopped by the protocol that it speaks, whatever the address is.
# shellcheck disable=SC2016 # for the command's shell
. "$(dirname "$0")/../../dev_lib.sh"
. "$(dirname "$0")/guard_lib.sh"
need openssl python3 strace
developer
production 7001
cp "$top/tests/sh/apps/rehearse/peers.py" .
quietly openssl req -x509 -newkey ed25519 -nodes -subj /CN=db -keyout key.pem -out cert.pem ||
    bail 'no certificate'
spawn python3 peers.py serve cert.pem key.pem received
wait_for 30 python3 -c 'import socket; socket.create_connection(("127.0.0.1", 7012))'
peers() { rehearse -- sh -c 'psql -Xqo /dev/null -c select && python3 peers.py "$@"' - "$@"; }

# No list has the tunnel: its URL is in a file that only the command reads.
mkdir db && echo "${url/7001/7010}" >db/url
for mode in disable prefer; do
    prints 2 "psql tried to connect to 127.0.0.1:7010, with Postgres' protocol" \
        "a tunnel to production, with sslmode=$mode" \
        rehearse -- sh -c 'psql -Xc select; PGSSLMODE=$0 psql -X "$(cat db/url)" -c "$1"; true' \
        $mode "$drop"
done
fails 2 '<reset reset reset>' 'direct TLS, a packet in pieces, and a usual port without a server' \
    peers tls:postgresql piecemeal request:5432
outputs 'production has its data' 555 sql "$port" 'select phone from customers'

fails 0 '<(ok ){9}ok>' 'other protocols work' \
    peers echo greeted bulk many blocking short kafka tls:h2 twice parting
wait_for 30 test -s received
is "$(<received)" 1000000 '... up to the last byte of a command that exits at once'
fails 0 '<ok ok>' '... also on the usual ports of Postgres' peers echo:9999 greeted:6543
fails 0 '<ECONNREFUSED ok ECONNREFUSED>' 'connect() has the real result, also if that comes late' \
    peers refused pending:accepted pending:refused

without_borrowing() { # LeakSanitizer doesn't work under a tracer
    ASAN_OPTIONS=detect_leaks=0 strace -f -b execve -o /dev/null -e inject=pidfd_getfd:error=EPERM \
        pagefs rehearse -V "$m" -- python3 peers.py "$@"
}
tells 2 "protocol pagefs couldn't check.*<ok EACCES>" \
    "where pagefs can't take the command's sockets, the address decides, and the report says so" \
    without_borrowing echo echo:9999

fails 0 'ALTER TABLE' 'an allowed address is reached' \
    rehearse --allow-connect 127.0.0.1:7010 -- \
    sh -c 'psql -Xc select; psql -X "$(cat db/url)" -c "$0"' "$drop"
done_testing
