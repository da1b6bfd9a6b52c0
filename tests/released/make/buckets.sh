#!/bin/bash
# Stores what 0.6 left behind of volumes in buckets. It didn't record which endpoint or account a
# URL meant, neither in local directories nor in backups. The archive also has the objects of the
# fake stores.
. "$(dirname "$0")/../../sh/stored.sh"
export PAGEFS_TEST_TOOLS=unused
. "$(dirname "$0")/../../sh/clouds.sh"
need_two_places
cd "$T" || exit

# crash URL [OPTIONS]: a new volume has a branch `report`, and is left with unsent writes.
crash() {
    at production mkfs.pagefs -q "$1" &&
        at production mount_url "$1" m "journal_upload_interval=3600${2+,$2}" &&
        quietly pagefs branch create -V m report || bail "no mount of $1"
    write_name m unsent
    kill9_daemon "$(readlink m/.pagefs/local)"
    umount m
}

# For new_address.t.
crash s3://plain/a
crash s3://plain/b "store_endpoint=http://127.0.0.1:$s3_port"
mkdir .aws
printf '%s\n' '[profile own]' "endpoint_url=http://127.0.0.1:$s3_port" aws_access_key_id=good \
    aws_secret_access_key=s3cret >.aws/config
crash s3://plain/e store_profile=own
rm -r .aws

# For same_url.t.
crash az://data/old
crash s3://plain/old
mkvol v && mount_vol "$T/v" "$T/m" -o branch=main && write_name m copied && umount_vol "$T/m" &&
    at production pagefs backup create -q v az://data/read &&
        at staging pagefs backup create -q v az://data/read ||
    bail 'no copies'
quietly at production pagefs branch list -V az://data/read || bail 'no directory of a reader'

# For backup_source.t.
mkdir backups backups/{volume,prefix,same}
at production mkfs.pagefs -q az://data/shop &&
    quietly at production pagefs branch create -V az://data/shop used &&
    at production pagefs backup create -q az://data/shop "file://$T/backups/volume" ||
        bail 'no backup'
for prefix in prefix same; do
    at production serve_prefix "s3://plain/$prefix" shop
    at production pagefs backup create -q "s3://plain/$prefix" "file://$T/backups/$prefix" ||
        bail 'no backup of the prefix'
done
end_process TERM "${started[@]: -4}"

save_objects || bail 'no objects'
cp -a /var/lib/pagefs local
store buckets objects local backups safekeeper-*
