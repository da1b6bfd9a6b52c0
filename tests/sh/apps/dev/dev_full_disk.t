#!/bin/bash
# tier: full
# When a strict retention has filled the disk, commands and the address name the command that frees
# it.
. "$(dirname "$0")/../../dev_lib.sh"
developer
mkdir "$T/home/.local" && mount -t tmpfs -o "size=300m,uid=$(id -u nobody)" t "$T/home/.local" ||
    bail 'no disk'
quietly dev init shop.dump --superuser && url=$(dev up) || bail 'no database'
ok 'a superuser creates any extension' at "$url" 'create extension file_fdw'
at "$url" 'insert into orders values (4)'
# Nothing may write WAL while the disk fills. If the WAL writer is the first to fail, the client
# only hears that the server has crashed.
at "$url" 'create unlogged table big (n int)'
for setting in wal_level=minimal max_wal_senders=0 autovacuum=off; do
    at "$url" "alter system set $setting"
done
quietly dev stop main
outputs 'the server writes no WAL by itself' minimal at "$url" 'show wal_level'
git switch -qc other && at "$url" '' && git switch -q main

retention() { me pagefs retention -V "$(project_dir)/volume" "$@"; }
says 'oldest history goes earlier' "a project's own bound on history isn't strict" retention
quietly retention --time 7d
junk=$(project_dir)/mount/branches/other/junk
for _ in {1..50}; do
    me sh -c "head -c 20M /dev/urandom >'$junk' && sync '$junk'" 2>/dev/null || break
done
me rm "$junk"
advice='history takes space: .pagefs dev prune --history'
run at "$url" 'insert into big select generate_series(1, 10000000)'
like "$err" "No space left.*HINT: .*$advice" "a statement's error has a hint"
run dev stop main
tells 0 "$advice" 'the list warns' dev list
git switch -qc new
fails 2 "$advice" 'a new client is told' at "$url" "$count"
fails 1 "$advice" '... and so is a command' dev reset
ok 'that command' dev prune --history
git switch -q main
outputs '... makes room, and keeps the present data' 4 at "$url" "$count"
ok '... so that a reset works' dev reset
json '[.keep_ns / 864e11, .keep_strict] | tostring' '[7,true]' '... and history is kept again' \
    retention --json
done_testing
