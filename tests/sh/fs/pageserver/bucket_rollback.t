#!/bin/bash
# tier: full
# The bucket of a running pageserver goes back in time, after the safekeepers have dropped their
# journal. The pageserver uploads again what is lost, and keeps the volumes that the older list of
# volumes lacks or calls deleted.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need jq
keeper=127.0.0.1:$(free_port) server=127.0.0.1:$(free_port) bucket=$T/bucket
export PAGEFS_VOLUME=pagefs://$server PAGEFS_DIRECT=1
mkdir "$bucket"
spawn pagefs-safekeeper --id 1 --data-dir "$T/keeper" --listen "$keeper" --reserve 64M
wait_for 60 accepts "$keeper" || bail 'no safekeeper'
serve() {
    spawn pagefs-pageserver --volumes "file://$bucket" --listen "$server" \
        -o "safekeepers=$keeper,local=$T/local,cache_dir=$T/cache,cache_size=256,flush_journal=4"
    ps_pid=$!
    wait_for 60 pagefs volume list
}
attach() { ps_address=$server/$1 elsewhere "$1" branch=main,nodiskcache,flush_journal=4; }
upload() { pagefs sync -V "$PAGEFS_VOLUME/$1"; }
put() { head -c "$2" /dev/urandom | tee "$T/want.$1" >"$T/$1/file" && sync "$T/$1/file"; }
live() { pagefs volume list -j | jq -r '[.volumes[] | select(.state == "live").name] | join(" ")'; }
is_in_store() { # VOLUME STORE
    rm -rf "$T/restored" && pagefs backup restore "$2" "$T/restored" &&
        pagefs cat -V "$T/restored" main:file | cmp - "$T/want.$1"
}
# Directories stay, as the prefixes of a real bucket do.
roll_back() {
    hang "$ps_pid" "$bucket/shop" && find "$bucket" -type f ! -name .lock -delete &&
        cp -an "$T/night/." "$bucket" && kill -CONT "$ps_pid"
}

serve || bail 'no pageserver'
for name in shop archive; do quietly pagefs volume create "$name" || bail 'no volume'; done
quietly pagefs volume delete archive && attach shop && put shop 1M && quietly upload shop &&
    hang "$ps_pid" "$bucket/shop" && cp -a "$bucket" "$T/night" && kill -CONT "$ps_pid" ||
    bail 'no snapshot'
quietly pagefs volume undelete archive && quietly pagefs volume create new && attach new &&
    put new 1M && put shop 40M && quietly upload shop && quietly upload new || bail 'no writes'

roll_back || bail 'no rollback'
ok 'a sync succeeds after the bucket has gone back' upload shop
ok '... and the bucket has everything again' is_in_store shop "file://$bucket/shop"
outputs 'volumes that were created or brought back since are still live' 'archive new shop' live
fails 1 'root' 'the sync of a volume that the bucket has lost altogether fails' upload new
mkdir "$T/saved" && quietly pagefs backup create "$PAGEFS_VOLUME/new" "file://$T/saved"
ok '... but that volume can be backed up' is_in_store new "file://$T/saved"

# ---- the pageserver is killed before it has noticed ----------------------------------------------

umount_vol "$T/shop" && umount_vol "$T/new"
end_process KILL "$ps_pid"
find "$bucket/shop" -type f -delete && cp -a "$T/night/shop/." "$bucket/shop"
serve || bail 'no pageserver'
fails 1 'is behind.*--move' 'after a restart, the user must decide' \
    pagefs cat -V "$PAGEFS_VOLUME/shop" main:file
end_process TERM "$ps_pid"
says 'it has a new root' "... and the pageserver's disk still has what the bucket lacks" \
    pagefs recover --move --local "$T/local" "file://$bucket/shop"
serve || bail 'no pageserver'
is_served() { pagefs cat -V "$PAGEFS_VOLUME/shop" main:file | cmp - "$T/want.shop"; }
ok '... so the volume is served again, with every commit' is_served
done_testing
