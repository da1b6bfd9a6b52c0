#!/bin/bash
# tier: full
# What a project takes on the disk is shown, and bounded.
. "$(dirname "$0")/../../dev_lib.sh"
developer
pagefs() { me pagefs "$@"; }
bound() { pagefs retention --json | jq .keep_bytes; }
mib() { du -sm "$1" | cut -f1; }
is_below() { test "$(mib "$1")" -lt "$2"; }
shows_du() { test "$(dev list --json | jq .disk_bytes)" = "$(du -sB1 "$dir/volume" | cut -f1)"; }

dev init shop.dump >/dev/null 2>&1 && url=$(dev up) || bail 'no project'
dir=$(project_dir)
ok "the size is du's" wait_for 30 shows_du
outputs 'history is bounded' $((1 << 30)) bound
is "$(dev run -- pagefs branch list --json | jq '.branches[-1].keep_ns')" 1 \
    "a run's copy keeps none"
pagefs retention --bytes 16M >/dev/null
dev init shop.dump >/dev/null 2>&1
outputs "a new import leaves the user's bound alone" $((16 << 20)) bound

pagefs retention --bytes 1G >/dev/null # so that nothing is freed while the database is in use
git switch -qc tests
for _ in {1..20}; do
    at "$url" 'create database test' && at "$url" 'drop database test'
done
own=$dir/volume/branches/$(pagefs branch list --json | jq '.branches[-1].id')
git switch -q main
dev stop
before=$(mib "$own/layers")
pagefs retention -V "$dir/volume" --bytes 16M >/dev/null
dev up >/dev/null

mkvol "$T/volume" && mount_vol "$T/volume" "$T/m" -o idle=1s,flush_journal=16M ||
    bail 'no mount'
head -c 70M /dev/urandom >"$T/m/branches/main/file"
ok 'a branch that is open but unused keeps no spare journal' \
    wait_for 30 is_below "$T/volume/branches/1/journal" 34
ok '... and can be written again' dd if=/dev/urandom "of=$T/m/branches/main/file" bs=1M count=20

ok "an unused database's history is freed, too" \
    wait_for 150 is_below "$own/layers" $((before * 2 / 3))
done_testing
