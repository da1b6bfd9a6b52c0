#!/bin/bash
# tier: quick
# Safekeepers and pageservers make their directories and marks durable, in the right order.
. "$(dirname "$0")/../../lib.sh"
need_mounts
. "$(dirname "$0")/trace.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"

keeper=127.0.0.1:$(free_port) server=127.0.0.1:$(free_port) m=$T/m
start_keeper() {
    spawn "${traced[@]}" pagefs-safekeeper --id 1 --data-dir "$T/sk" --listen "$keeper" \
        --reserve 64M --trim
    keeper_pid=$!
    wait_for 60 accepts "$keeper" || bail 'no safekeeper'
}
serve() { # PREFIX [OPTION]
    spawn "${traced[@]}" pagefs-pageserver --volumes "$1" --listen "$server" \
        -o "safekeepers=$keeper${2:+,$2}"
    server_pid=$!
    wait_for 60 pagefs volume list -V "pagefs://$server" || bail 'no pageserver'
}
volume() { quietly pagefs volume "$@" -V "pagefs://$server"; }

# ---- a safekeeper --------------------------------------------------------------------------------

start_keeper
durable "a safekeeper's directories" 'sk(/volumes|/made|/identity)?'
mount_in=("${traced[@]}")
mkvol "$T/v" && mount_vol "$T/v" "$m" -o "safekeepers=$keeper" || bail 'no mount'
durable "the directories of a volume's own journal" 'v/branches/0(/journal)?' \
    --before 'rename v/branches/0/journal/.*'
mkdir "$m/branches/dev" && echo data >"$m/branches/dev/file" && sync "$m/branches/dev/file"
durable "a branch's directory comes before its mark" 'sk/volumes/[^/]*(/2)?' \
    --before 'create sk/made/.*2'
durable '... and its mark before its journal' 'sk/made/.*2' \
    --before 'write sk/volumes/.*/2/journal/.*'

umount_vol "$m"
end_process KILL "$keeper_pid"
forget_trace
left_unsynced "$(cd "$T" && echo sk/volumes/*/1/control)"
start_keeper
mount_vol "$T/other" "$m" -o "safekeepers=$keeper" || bail 'no mount'
mount_in=()
echo data >"$m/branches/main/file" && sync "$m/branches/main/file"
durable "a killed safekeeper's state is synced before it is used" 'sk/volumes/.*/1/control' \
    --before 'sync sk/volumes/.*/1/journal'
durable "a mount's directory for a volume on safekeepers" 'other(/branches(/0(/journal)?)?)?'
quietly pagefs branch delete dev -V "$T/other"
is_removed() { ! compgen -G "$T/sk/volumes/*/2"; }
wait_for 60 is_removed
durable "a deleted branch loses its mark first" 'sk/made/.*2' --before 'remove sk/volumes/.*/2/.*'
umount_vol "$m"

# ---- a pageserver's volumes, in directories and in a store ---------------------------------------

forget_trace
serve "$T/dirs"
volume create shop
durable "a pageserver's new volume" 'dirs(/shop[^/]*)?' --before 'rename dirs/.registry/volumes'
forget_trace
volume delete --purge shop
is_purged() { ! grep shop "$T/dirs/.registry/volumes"; }
wait_for 60 is_purged
end_process TERM "$server_pid"
durable '... and its removal, before the list says so' 'dirs/shop[^/]*/(branches|refs)' \
    --before 'rename dirs/.registry/volumes'

forget_trace
mkdir "$T/store"
serve "file://$T/store" "local=$T/ps,cache_dir=$T/cache,cache_size=64,journal_upload_interval=1"
volume create blog
durable 'the place of a volume in a store' 'store/blog[^/]*' --before 'create store/blog[^/]*/.*'

forget_trace
ps_address=$server/blog elsewhere writer branch=main,nodiskcache || bail 'no mount'
head -c 17M /dev/zero | tr '\0' x >"$T/writer/two-segments" && sync "$T/writer/two-segments"
quietly pagefs gc -V "pagefs://$server/blog"
ok "a safekeeper syncs the number of a root when it trims" \
    wait_for 60 grep -E 'fdatasync.*/sk/volumes/.*/root>' "$T/trace"
end_process TERM "$keeper_pid"
like "$(grep -E "^[0-9]+ +f(data)?sync.*$T/sk/" "$T/trace" | grep -m1 -A1 '/root>')" \
    'fsync.*/volumes/[^/]*>' '... and its name'
done_testing
