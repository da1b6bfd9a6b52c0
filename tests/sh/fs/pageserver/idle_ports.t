#!/bin/bash
# tier: full
# No port or socket is silenced by connections that send nothing, or half a request: newcomers are
# served, and those at work keep their connections.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need curl jq python3 ss

declare -A at
for who in mount safekeeper web; do at[$who]=127.0.0.1:$(free_port); done
served_up && sk_stop 1 && sk_start 1 --reserve 64M --metrics "${at[safekeeper]}" &&
    elsewhere m "branch=main,metrics=${at[mount]}" || bail 'no cluster'
export PAGEFS_WEB_TOKEN=0123456789abcdef PAGEFS_VOLUME=$T/m
spawn pagefs web --listen "${at[web]}"
wait_for 60 accepts "${at[web]}" || bail 'no page'
get=(curl -sf --noproxy '*' -m 60)

# among HEX ADDRESS COMMAND…: it succeeds among more idle connections than any server takes. Half of
# them have sent these bytes.
among() { IDLERS_SEND=$1 "$top/tests/tools/idlers.py" 2200 "${@:2}"; }
http=474554202f # GET /
tls=1603010200  # the header of a record

for who in mount safekeeper; do
    ok "metrics of a $who" among $http "${at[$who]}" "${get[@]}" "http://${at[$who]}/metrics"
done
ok 'pagefs web' among $http "${at[web]}" "${get[@]}" "http://${at[web]}/v1/tree" -XPOST \
    -H "Authorization: Bearer $PAGEFS_WEB_TOKEN"
ok 'the control socket' among 7b "$v/control" pagefs branch create -V "$v" dev
ok 'the socket for other users' among 7b "/run/pagefs/$(mountpoint -d "$T/m")" python3 -c '
import socket, sys
s = socket.socket(socket.AF_UNIX)
s.connect(sys.argv[1])
s.sendall(b"{}\n")
sys.exit(b"Permission denied" not in s.makefile("rb").read())' "/run/pagefs/$(mountpoint -d "$T/m")"

# keeps NAME ADDRESS COMMAND…: the command succeeds, and the mount's connection stays the same.
keeps() {
    local before
    echo x >"$T/m/file" && sync "$T/m/file"
    before=$(connections "$2")
    ok "$1" among $tls "${@:2}"
    ok '... keeps those who have greeted' grep -Fx "${before:-none}" <(connections "$2")
}
connections() {
    ss -Htnp state established dst "$1" | grep "pid=$(served_pid m)," | awk '{ print $3 }'
}
keeps 'a pageserver' "$ps_address" pagefs branch create more
keeps 'a safekeeper' "${sk_address[1]}" timeout 60 sh -c \
    'until pagefs cluster status -j | jq -e "all(.safekeepers[]; .version)"; do sleep 0.1; done'
umount_vol "$T/m"

done_testing
