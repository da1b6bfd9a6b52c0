#!/bin/bash
# tier: full
# New volumes in object storage have the current formats, unless older programs may be using them.
. "$(dirname "$0")/../../lib.sh"
need jq pagefs-pageserver

formats() { pagefs settings --json -V "$1" | jq -r '"\(.delta_moves) \(.sliced_layers)"'; }
made() {
    mkdir -p "$T/$1" && quietly mkfs.pagefs "file://$T/$1" "${@:2}" && formats "file://$T/$1"
}
is "$(made plain)" 'true true' 'mkfs.pagefs'
is "$(made unsliced --no-sliced-layers)" 'true false' '... for 0.4'
is "$(made old/first --no-delta-moves)" 'false false' '... for 0.3'

# create PREFIX NAME…: by a pageserver.
create() {
    local at name server
    at=127.0.0.1:$(free_port)
    mkdir -p "$T/$1"
    spawn pagefs-pageserver --volumes "file://$T/$1" --listen "$at" \
        -o "insecure,safekeepers=127.0.0.1:$(free_port),local=$T/$1.local,cache_dir=$T/$1.cache"
    server=$!
    for name in "${@:2}"; do
        wait_for 30 pagefs volume create "$name" -V "pagefs://$at" || bail 'no volume'
    done
    end_process TERM "$server"
}
create new first second
is "$(formats "file://$T/new/first")" 'true true' 'the first volume of a prefix'
is "$(formats "file://$T/new/second")" 'true true' '... and the next'
create old second
is "$(formats "file://$T/old/second")" 'false false' 'a prefix that older programs can use'
done_testing
