#!/bin/bash
# tier: full
# When history has filled the disk, commands and the address name the command that frees it.
. "$(dirname "$0")/../dev_lib.sh"
developer
mkdir "$T/home/.local" && mount -t tmpfs -o "size=300m,uid=$(id -u nobody)" t "$T/home/.local" ||
    bail 'no disk'
quietly dev init shop.dump --superuser && url=$(dev up) || bail 'no database'
ok 'a superuser creates any extension' at "$url" 'create extension file_fdw'
at "$url" 'insert into orders values (4)'
git switch -qc other && at "$url" '' && git switch -q main

junk=$(project_dir)/mount/branches/other/junk
for _ in {1..50}; do
    me sh -c "head -c 20M /dev/urandom >'$junk' && sync '$junk'" 2>/dev/null || break
done
me rm "$junk"
advice='history takes space: .pagefs dev prune --history'
run at "$url" 'create table big as select generate_series(1, 10000000)'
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
says '7d of history' '... and history is kept again' \
    me pagefs retention -V "$(project_dir)/volume"
done_testing
