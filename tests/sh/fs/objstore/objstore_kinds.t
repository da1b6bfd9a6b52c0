#!/bin/bash
# tier: full
# S3 stores that differ from Amazon's: all that keep two writers apart can hold a volume, and the
# others are refused before anything is written there that counts.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need python3 curl jq
tools=$(cd "$(dirname "$0")/../../../tools" && pwd)

port=$(free_port)
"$tools/fakes3.py" "$port" >"$T/requests" 2>&1 &
adopt "$!"
answers() { curl -s -o "$T/answer" "http://127.0.0.1:$port/"; }
wait_for 60 answers || bail "no stand-in for S3 stores: $(<"$T/requests")"
unset "${!AWS_@}"
export AWS_EC2_METADATA_DISABLED=true HOME=$T AWS_ENDPOINT_URL=http://127.0.0.1:$port
export AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=secret

# on MACHINE URL [OPTIONS]: mounts the volume as a machine of that name does.
on() {
    mkdir -p "$T/mnt"
    mount.pagefs "$2" "$T/mnt" </dev/null \
        -o "branch=main,local=$T/$1,cache_dir=$T/cache,log=$T/$1.log${3+,$3}" || return
    # shellcheck disable=SC2034 # lib.sh has it, by names
    daemon_of[$T/mnt]=$(daemon_pid "$T/$1" || true) # who only reads has another directory
    adopt "${daemon_of[$T/mnt]}"
}

for kind in plain quoted unquoted nameless locked; do
    ok "$kind: a volume is made" mkfs.pagefs -q "s3://$kind/$kind"
    ok '... and mounted' on "$kind" "s3://$kind/$kind"
    echo "$kind" >"$T/mnt/file"
    ok '... and unmounted' umount_vol "$T/mnt"
    ok '... and mounted on another machine' on "$kind-2" "s3://$kind/$kind"
    is "$(<"$T/mnt/file")" "$kind" '... which has what was written'
    umount_vol "$T/mnt"
    ok '... pagefs objstore check' pagefs objstore check -q "s3://$kind/x"
done

curl -sf -XPUT -d x -H 'Authorization: Credential=good/0/us-east-1' \
    "$AWS_ENDPOINT_URL/plain/shared/bell%07" || bail 'no object'
ok "a control character in another program's object spoils no list" \
    mkfs.pagefs -q s3://plain/shared

tries() { grep -c 'PUT .*pagefs-check' "$T/requests"; }
before=$(tries)
on plain s3://plain/plain && umount_vol "$T/mnt"
is "$(tries)" "$before" 'a store is tried out once a day by each machine'

mkvol "$T/volume"
while read -r kind why; do
    tells 1 "$why" "$kind: no volume is made" mkfs.pagefs -q "s3://$kind/new"
    tells 1 "$why" '... nor backed up to it' pagefs backup create "$T/volume" "s3://$kind/new"
    tells 32 "$why" '... nor mounted for writing' on "$kind" "s3://$kind/plain"
    tells 1 "$why" '... pagefs objstore check' pagefs objstore check -q "s3://$kind/x"
    not_ok '... and nothing is put there' grep -P "^(?!.*pagefs-check).*PUT /$kind/" "$T/requests"
done <<END
ignoring ignores.the.conditions
half-ignoring ignores.the.conditions
refusing has.no.conditional.writes.*NotImplemented
END
ok 'what such a store holds can be read' on reader s3://ignoring/plain ro
is "$(<"$T/mnt/file")" plain '... as it is'
umount_vol "$T/mnt"
ok '... and restored' pagefs backup restore s3://ignoring/plain "$T/copy"

(umask 077 && head -c 32 /dev/urandom >"$T/key")
pagefs objstore key create s3://ahead/x -o "key_file=$T/key" || bail 'no key ring'
changed=$(pagefs objstore key list -j s3://ahead/x | jq '.changed_ns / 1e9 | floor')
ok 'what another clock says is told by our own' test "$changed" -le "$(date +%s)"

for kind in elsewhere moved; do
    tells 1 'in region eu-central-1.*region=eu-central-1' "$kind: its region is named" \
        mkfs.pagefs -q "s3://$kind/$kind"
    ok '... and works' mkfs.pagefs -q "s3://$kind/$kind" -o region=eu-central-1
done

mount_vol "$T/volume" "$T/mnt" || bail 'no mount'
tells 1 'no access key id' 'a mounted volume is not backed up with keys of two' \
    pagefs backup create "$T/volume" s3://plain/two -o secret_access_key=secret
ok '... but with those of one' pagefs backup create "$T/volume" s3://plain/two
umount_vol "$T/mnt"

done_testing
