#!/bin/bash
# tier: full
# A gateway mounts the volumes of pageservers on first use, in mounts that outlive it, and the
# volume's owner keeps a token to its subtree. In a network of its own, as dev_cluster.t explains.
if test -z "${PAGEFS_NETWORK-}" && unshare -n ip link set lo up 2>/dev/null; then
    # shellcheck disable=SC2016 # for the inner shell
    PAGEFS_NETWORK=yes exec unshare -n sh -c 'ip link set lo up && exec bash "$0"' "$0"
fi
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../gateway_lib.sh"
need_mounts
need curl jq

at_end+=("pagefs dev-cluster stop '$T/c' >/dev/null 2>&1")
run pagefs dev-cluster start "$T/c" --pageservers 1 --volumes shop,blog
test "$code" = 0 || bail "no cluster: $err"
eval "$(grep '^ *export ' <<<"$out")"
url=$PAGEFS_VOLUME ca=$PAGEFS_CA cert=$PAGEFS_CERT key=$PAGEFS_KEY
options=(--volumes "$url" -o "ca=$ca,cert=$cert,key=$key,nodiskcache,log=$T/mount.log")
unset PAGEFS_VOLUME PAGEFS_CA PAGEFS_CERT PAGEFS_KEY

answers() { like "$(gateway_call "${@:3}")" "^$1" "$2"; }
mounted() { find "$T/run/volumes" -mindepth 1 -maxdepth 1 -printf '%f\n' | sort | xargs; }
shop_pid() { daemon_pid "$T/run/volumes/shop/local"; }

gateway_start "${options[@]}" || bail 'no gateway'
root=$PAGEFS_URL
answers '200 .*"blog".*"shop"' "the pageserver's volumes are listed" gateway.volumes
PAGEFS_URL=$root/none answers '404 .*no volume' 'an unknown one' branch.list
outputs '... and nothing is mounted for that' '' mounted

PAGEFS_URL=$root/shop
for i in 1 2 3; do
    gateway_call branch.create "{\"name\": \"team$i\"}" >"$T/call.$i" &
    callers+=($!)
done
wait "${callers[@]}"
pid=$(shop_pid) && adopt "$pid" && daemon_of["$T/run/volumes/shop"]=$pid
is "$(cut -c1-3 "$T"/call.* | xargs) $(grep -c 'msg="mounted' "$gateway_log")" '200 200 200 1' \
    'three first calls share one mount'

token=$(pagefs token create team --subtree team1)
ok 'the gateway ends' gateway_stop
gateway_start "${options[@]}" || bail 'no gateway'
PAGEFS_URL=$root/shop PAGEFS_TOKEN=$token
answers '200 .*"parent":"team1"' 'a subtree of a served volume' branch.create '{"name": "pr"}'
is "$(shop_pid)" "$pid" '... by the same mount as before the restart'
answers 404 '... has nothing else' branch.delete '{"name": "team2"}'
answers 403 '... and keeps its root' branch.delete '{"name": "team1"}'
answers 200 '... but not the rest' branch.delete '{"name": "pr"}'
PAGEFS_URL=$root/blog answers 404 'another volume' branch.list
is "$(mounted)" shop "... isn't mounted for a token that lacks it"

PAGEFS_TOKEN=$(<"$T/gateway/first-token")
volume() { PAGEFS_CA=$ca PAGEFS_CERT=$cert PAGEFS_KEY=$key quietly pagefs volume "$@" -V "$url"; }
volume delete shop --force --purge
answers 404 'a deleted volume is not served' branch.names
is_unknown() { gateway_call branch.names | grep -q 'there is no volume'; }
wait_for 120 is_unknown
ok '... and its mount ends' wait_for 120 ended "$pid"
volume create shop
answers '200 .*\[."name":"main"[^{]*$' 'its name can be used again' branch.names
PAGEFS_TOKEN=$token answers 404 "... but not by the old subtree's token" branch.names
pid=$(shop_pid) && adopt "$pid" && daemon_of["$T/run/volumes/shop"]=$pid

# A namespace has copies of the mounts, as those of servers do, and a file open on one.
PAGEFS_URL=$root/blog gateway_call branch.names >/dev/null
spawn unshare -m sh -c \
    "exec 3>'$T/run/volumes/blog/branches/main/file' && echo open && exec sleep 600"
holder=$!
wait_for 60 grep -q open "$T/spawn.$holder.log"
gateway_stop
gateway_start "${options[@]}" --idle 1s || bail 'no gateway'
ok 'an idle mount ends, also that of an earlier gateway' wait_for 120 ended "$pid"
PAGEFS_URL=$root/shop answers 200 '... and is made again when it is needed' branch.names
lacks_shop() { ! test -e "$T/run/volumes/shop"; }
wait_for 120 lacks_shop
is "$(mounted)" blog 'one with an open file stays'
end_process KILL "$holder"
is_bare() { test -z "$(mounted)"; }
ok '... until that is closed' wait_for 120 is_bare
ok 'the gateway ends' gateway_stop
done_testing
