#!/bin/bash
# tier: integration
# sanitizers: address
# Load on a real S3 store while requests come to harm in every way, and while its daemons are killed
# and paused: no wrong byte is read, nothing that was put is lost, races have one winner.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../radosgw.sh"
need python3
objload=${PAGEFS_TEST_TOOLS:?is set by the Makefile}/objload
tools=$(cd "$(dirname "$0")/../../../tools" && pwd)
need_s3
test "$s3_own" = yes || skip_all 'harm is done to a store of its own only'

port=$(free_port)
"$tools/faultproxy.py" "$port" "${s3_endpoint#http://}" "$T/harm" >"$T/proxy.log" 2>&1 &
proxy=$!
adopt "$proxy"
wait_for 60 grep -q ready "$T/proxy.log" || bail "no proxy: $(<"$T/proxy.log")"

seconds=2 n=0
test -z "${SAN-}" || seconds=1
# load NAME [OPTION of objload…]: right, and not idle
load() {
    local name=$1
    shift
    n=$((n + 1))
    run "$objload" "s3://$s3_bucket/$n" \
        "endpoint=http://127.0.0.1:$port,timeout=30s" "$seconds" "$@"
    is "$code$err" 0 "$name: everything is right"
    like "$out" 'done=[1-9]' '... and it goes on'
    diag "$out"
}

load 'no harm' 4
for kind in refuse cut-request cut-reply lose-reply 500 503 429 late-500 short short-length \
    html flip-request; do
    echo "$kind 10" >"$T/harm"
    load "$kind" 4
done
echo 'duplicate 10' >"$T/harm"
load duplicate 4 doubtful
echo 'flip 10' >"$T/harm"
load flip 4 noparts
# Of a part the store can't tell: checksums within must. Here it shows that the load would see it.
echo 'flip 2 GET' >"$T/harm"
tells 1 "isn't what it must be" 'a part that was damaged on the way is seen by who reads it' \
    "$objload" \
    "s3://$s3_bucket/flip" "endpoint=http://127.0.0.1:$port,timeout=30s" 120 4
echo 'lose-reply 3 PUT' >"$T/harm"
load 'every third put is not heard of' 4
echo 'trickle 30' >"$T/harm"
load trickle 4
echo 'hang 100' >"$T/harm"
load hang 4
rm "$T/harm"

# ---- the store itself ----------------------------------------------------------------------------

seconds=8
with_load() {
    n=$((n + 1))
    "$objload" "s3://$s3_bucket/$n" "endpoint=$s3_endpoint,timeout=60s" "$seconds" 4 \
        >"$T/load" 2>&1 &
    loader=$!
    adopt "$loader"
    sleep 1
}
load_ends() {
    wait "$loader"
    is $? 0 "$1: everything is right"
    diag "$(<"$T/load")"
}

with_load
end_process KILL "$(s3_daemon rgw)"
s3_up rgw
load_ends 'the gateway is killed and comes back'
with_load
kill -STOP "$(s3_daemon osd)"
sleep 2
kill -CONT "$(s3_daemon osd)"
load_ends 'the disk of the store stands still'

kill -TERM "$proxy"
wait "$proxy"
like "$(<"$T/proxy.log")" 'harmed [1-9]' 'the proxy did harm'
diag "$(tail -n1 "$T/proxy.log")"
done_testing
