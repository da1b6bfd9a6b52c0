#!/bin/bash
# tier: full
# What is wrong with a volume shows in status and metrics, and fails /health, also while the volume
# is closed: a damaged object, a safekeeper with a new disk, an opening that waits. So does a writer
# that has no space.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need pagefs-safekeeper pagefs-pageserver jq curl

certificates || bail 'no certificates'
declare -A metrics
for who in ps 1 2 3 mount; do metrics[$who]=127.0.0.1:$(free_port); done
at=127.0.0.1:$(free_port)
url=pagefs://$at
quietly pagefs cert pageserver "$certs" ps '*' "$at" || bail 'no certificate'
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
certificate=ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY

keeper() { sk_start "$1" --reserve 64M --metrics "${metrics[$1]}"; }
new_disk() { sk_kill "$1" && rm -r "${sk_dir[$1]}/data" && keeper "$1"; }
# server OPTIONS
server() {
    pagefs-pageserver --volumes "$store" --listen "$at" --close-after 500ms \
        -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key,flush_journal=1" \
        -o "local=$T/ps,cache_dir=$T/ps.cache,metrics=${metrics[ps]},$1" \
        </dev/null >>"$T/ps.log" 2>&1 &
    server_pid=$!
    adopt "$server_pid"
    wait_for 60 answers ps 'health?of=process' 200
}
get() { curl -s --noproxy '*' -m 30 "${@:3}" "http://${metrics[$1]}/$2"; }
# For waits of seconds.
slowly() { "$@" || { sleep 0.25 && false; }; }
answers() { slowly test "$(get "$1" "$2" -o /dev/null -w '%{http_code}')" = "$3"; }
exports() { slowly grep -Eq "$2" <<<"$(get "$1" metrics)"; }
has_problem() { exports ps "^pagefs_problems.volume=\"shop\",kind=\"$1\". [1-9]"; }
is_closed() {
    slowly test "$(get ps metrics | grep -Ec '^pagefs_volumes_(open|opening|closing) 0')" = 3
}
misses_its_disk() { slowly grep -q 'former disk' <<<"$(get "$1" ready)"; }
has_layer() { compgen -G "$T/store/shop/branches/1/layers/*.delta"; }

mkdir "$T/store"
for i in 1 2 3; do sk_make $i "127.0.0.1:$(free_port)" && keeper $i || bail 'no safekeepers'; done
server verify_every=1s,verify_rate=64M || bail 'no pageserver'
quietly pagefs volume create "$url/shop" || bail 'no volume'
ps_address=$at/shop elsewhere m branch=main,nodiskcache || bail 'no mount'
dd if=/dev/urandom of="$T/m/file" bs=1M count=3 conv=fsync status=none
wait_for 60 has_layer || bail 'no layer'
umount_vol "$T/m"
wait_for 60 is_closed || bail 'the volume stays open'

# ---- damage that nobody reads --------------------------------------------------------------------

ok 'a closed volume is verified' wait_for 60 test -s "$T/store/shop/verified"
ok '... and a metric says how long ago' wait_for 60 exports ps '^pagefs_verified_age_seconds [0-9]$'
ok 'all is well' wait_for 60 answers ps health 200
flip_layers() {
    local layer
    for layer in "$T"/store/shop/branches/1/layers/*.delta; do flip "$layer" 200; done
}
flip_layers
ok 'a damaged layer is found' wait_for 60 has_problem damage
ok '... and fails /health' answers ps health 503
ok '... but not that of the process' answers ps 'health?of=process' 200
says 'shop .*layers/.*damaged' '... status names the object' pagefs cluster status -V "$url"
flip_layers
ok '... until it is put back' wait_for 60 answers ps health 200

# ---- damage that a reader meets ------------------------------------------------------------------

end_process TERM "$server_pid"
rm -rf "$T/ps" "$T/ps.cache"
flip_layers
server verify_every=never || bail 'no pageserver'
fails 1 checksum 'reading it fails' pagefs cat -V "$url/shop" main:file
ok 'the volume is closed again' wait_for 120 is_closed
ok '... and the damage is not forgotten' has_problem damage
end_process TERM "$server_pid"
flip_layers
server verify_every=never || bail 'no pageserver'

# ---- a safekeeper with a new disk ----------------------------------------------------------------

ok 'the volume is closed' wait_for 120 is_closed
new_disk 3 || bail 'no safekeeper'
ok 'a closed volume that lacks a copy has a problem' wait_for 60 has_problem copies
ok '... which fails /health' answers ps health 503
ok '... and the safekeeper is not ready' wait_for 60 misses_its_disk 3
ok '... but needs no restart' answers 3 'health?of=process' 200
says 'shop +closed .*lost its disk' 'status shows which volumes lack the copy' \
    pagefs cluster status -V "$url"
ps_address=$at/shop elsewhere m "branch=main,nodiskcache,metrics=${metrics[mount]}" ||
    bail 'no mount'
ok 'a mount knows it, too' wait_for 60 exports mount '^pagefs_problems.kind="copies". 1'
says 'PROBLEM .*3 at .*lost its disk' '... and says which' pagefs status "$T/m"
ok 'the safekeeper is put back' pagefs safekeeper replace 3 "${sk_address[3]}" -V "$url/shop"
ok '... so it is ready' wait_for 120 answers 3 ready 200 || diag "$(get 3 ready)"
ok '... and the pageserver is healthy' wait_for 120 answers ps health 200
ok '... as is the mount' wait_for 120 answers mount health 200
umount_vol "$T/m"

# ---- a volume that doesn't open ------------------------------------------------------------------

ok 'the volume is closed' wait_for 120 is_closed
new_disk 2 && new_disk 3 || bail 'no safekeepers'
spawn pagefs branch list -V "$url/shop"
ok 'an opening that waits is a problem' wait_for 120 has_problem pageserver
ok '... with its reason' wait_for 60 has_problem quorum
says 'shop +opening .*no quorum' '... also in status' pagefs cluster status -V "$url"
end_process KILL "$server_pid"

# ---- a writer without space ----------------------------------------------------------------------

mkdir "$T/disk" "$T/s"
mount -t tmpfs -o size=64m tmpfs "$T/disk" || bail 'no tmpfs'
mkvol "$T/disk/volume"
mount_vol "$T/disk/volume" "$T/s" -o "branch=main,metrics=${metrics[mount]}" || bail 'no mount'
fails 1 'No space' 'the disk fills up' dd if=/dev/urandom of="$T/s/file" bs=1M count=100
ok '... which fails /health' wait_for 60 answers mount health 503
ok '... as a lack of space' exports mount '^pagefs_problems.kind="space". 1'
mount -o remount,size=1g "$T/disk"
ok '... until there is some, even if nobody writes' wait_for 60 answers mount health 200
umount_vol "$T/s"

# ---- a volume of its own in object storage -------------------------------------------------------

mkdir "$T/single"
quietly mkfs.pagefs "file://$T/single" || bail 'no volume'
quietly mount.pagefs "file://$T/single" "$T/s" -o "verify_every=1s,metrics=${metrics[mount]}" \
    -o "local=$T/single.state,cache_dir=$T/single.cache" || bail 'no mount'
daemon_of[$T/s]=$(daemon_pid "$T/single.state")
adopt "${daemon_of[$T/s]}"
ok 'a mount verifies its objects' wait_for 60 test -s "$T/single/verified"
ok '... and says how long ago' wait_for 60 exports mount '^pagefs_verified_age_seconds [0-9]$'
umount_vol "$T/s"
done_testing
