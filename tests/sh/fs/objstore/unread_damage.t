#!/bin/bash
# tier: full
# Damage that nobody reads is reported until it is repaired: in a mounted directory, in a layer
# that isn't uploaded yet, and in a pageserver's directory. pageserver_problems.t has objects.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq curl
v=$T/v m=$T/m metrics=127.0.0.1:$(free_port)
watched=verify_every=1s,verify_rate=64M,metrics=$metrics

get() { curl -s --noproxy '*' -m 30 "${@:2}" "http://$metrics/$1"; }
slowly() { "$@" || { sleep 0.25 && false; }; } # for waits of seconds
health_is() { slowly test "$(get health -o /dev/null -w '%{http_code}')" = "$1"; }
exports() { slowly grep -Eq "$1" <<<"$(get metrics)"; }
is_damaged() { exports '^pagefs_problems.*kind="damage". [1-9]'; }
fill() { dd if=/dev/urandom of="$1" bs=1M count=3 conv=fsync status=none; }
layer_in() { compgen -G "$1/layers/*.delta" | head -n1 | grep .; }

# ---- a mounted directory -------------------------------------------------------------------------

mkdir "$T/backup"
mkvol "$v" && mount_vol "$v" "$m" && quietly pagefs branch create side -V "$m" &&
    fill "$m/branches/side/file" && quietly pagefs gc -V "$m" &&
    quietly pagefs backup create "$v" "file://$T/backup" && umount_vol "$m" || bail 'no volume'
mount_vol "$v" "$m" -o "branch=main,$watched" || bail 'no mount'
ok 'a directory is verified' wait_for 60 test -s "$v/verified"
ok '... and a metric says how long ago' wait_for 60 exports '^pagefs_verified_age_seconds [0-9]$'
ok 'all is well' health_is 200
layer=$(layer_in "$v/branches/2") && flip "$layer" 100000 || bail 'no layer'
ok 'a flipped bit in a closed branch is found' wait_for 60 is_damaged
ok '... and fails /health' health_is 503
says "PROBLEM.*${layer##*/}" '... status names the file' pagefs status -V "$m"
umount_vol "$m"
mount_vol "$v" "$m" -o "branch=main,$watched" || bail 'no mount'
ok 'the next mount reports it, too' wait_for 60 is_damaged
cp "$T"/backup/branches/2/layers/*.delta "$T/good" && mv "$T/good" "$layer"
ok '... until the file is put back' wait_for 60 health_is 200
umount_vol "$m"

# ---- a layer that isn't uploaded yet -------------------------------------------------------------

mkdir "$T/store"
mkvol "file://$T/store" && quietly mount.pagefs "file://$T/store" "$m" -o "branch=main,$watched" \
    -o "local=$T/local,cache_dir=$T/cache,flush_journal=1,journal_upload_interval=1" ||
    bail 'no mount'
daemon_of[$m]=$(daemon_pid "$T/local")
adopt "${daemon_of[$m]}"
mkdir -p "$T/store/branches/1" && touch "$T/store/branches/1/layers" || bail 'uploads still work'
head -c 1200k /dev/urandom >"$m/file"
wait_for 60 exports '^pagefs_problems.kind="store". [1-9]' || bail 'no failed upload'
layer=$(layer_in "$T/local/branches/1") && flip "$layer" 100000 || bail 'no layer'
rm "$T/store/branches/1/layers"
ok 'damage in a layer that is to be uploaded is reported' wait_for 60 is_damaged
flip "$layer" 100000
ok '... until it is repaired' wait_for 60 health_is 200
umount_vol "$m"

# ---- a pageserver's directory of volumes ---------------------------------------------------------

at=127.0.0.1:$(free_port)
certificates && quietly pagefs cert pageserver "$certs" ps '*' "$at" &&
    sk_make 1 "127.0.0.1:$(free_port)" && sk_start 1 --reserve 64M || bail 'no safekeeper'
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
certificate=ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY
spawn pagefs-pageserver --volumes "$T/volumes" --listen "$at" --close-after 500ms \
    -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key,flush_journal=1,$watched"
wait_for 60 health_is 200 && quietly pagefs volume create "pagefs://$at/shop" &&
    ps_address=$at/shop elsewhere s branch=main,nodiskcache && fill "$T/s/file" &&
    wait_for 60 layer_in "$T/volumes/shop/branches/1" && umount_vol "$T/s" ||
    bail 'no served volume'
is_closed() {
    slowly test "$(get metrics | grep -Ec '^pagefs_volumes_(open|opening|closing) 0')" = 3
}
wait_for 60 is_closed || bail 'the volume stays open'
ok "a pageserver's closed volume is verified" \
    wait_for 60 exports '^pagefs_verified_age_seconds [01]$'
layer=$(layer_in "$T/volumes/shop/branches/1") && mv "$layer" "$T/aside"
ok 'a missing layer is found' wait_for 60 is_damaged
says "shop .*${layer##*/}" '... and named' pagefs cluster status -V "pagefs://$at"
mv "$T/aside" "$layer"
ok '... until it is back' wait_for 60 health_is 200
done_testing
