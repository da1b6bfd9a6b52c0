#!/bin/bash
# tier: full
# The address of a store is changed between a crash and the next mount, which may be an upgrade.
. "$(dirname "$0")/../../stored.sh"
. "$(dirname "$0")/../../clouds.sh"
need_two_places
cd "$T" || exit
unpack_buckets
export AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=s3cret AZURE_STORAGE_KEY=$account_key

lagging=journal_upload_interval=3600,max_upload_lag=never

# crash URL [OPTIONS]: a new volume is left with unsent writes.
crash() {
    url=$1
    at production mkfs.pagefs -q "$url" &&
        at production mount_url "$url" m "$lagging${2+,$2}" || bail 'no mount'
    write_name m unsent
    kill9_daemon "$(readlink m/.pagefs/local)"
    umount m
}
remount() { mount_url "$url" m "$@" && cat m/name && pagefs umount m; }

# Version 0.6 has crashed with these two.
url=s3://plain/a
host=localhost outputs 'localhost is 127.0.0.1' unsent at production remount

url=s3://plain/b
outputs 'another name in the options' unsent remount "store_endpoint=http://127.1:$s3_port"
outputs '... which commands then use' unsent pagefs cat -V "$url" main:name
outputs '... also without a crash' unsent remount "store_endpoint=http://127.0.1:$s3_port"
outputs '... after which the URL still means one store' unsent pagefs cat -V "$url" main:name

port=$(free_port)
serve proxy "$port" "$top/tests/tools/faultproxy.py" "$port" "127.0.0.1:$s3_port" "$T/harm"
proxy=$!
crash s3://plain/c "store_endpoint=http://127.0.0.1:$port"
end_process TERM "$proxy"
moved=store_endpoint=http://127.0.0.1:$s3_port
refuses 'has unsent writes.*-o local=' 'the old address is silent, so this may be a copy' \
    remount "$moved"
outputs '... until the user says that it is not' unsent \
    remount "$(grep -om1 'local=[^,]*' <<<"$err"),$moved"
outputs '... once' unsent remount "$moved"

copy_to_staging() {
    while read -r name; do
        curl -sf -o blob "$azure/production/$name" &&
            curl -sf -H Expect: -T blob "$azure/staging/$name"
    done < <(sed -n 's,^PUT /production/\([^ ]*\) .*,\1,p' azure.log | sort -u)
}
crash az://data/d "store_endpoint=$azure/production"
copy_to_staging
for time in first second; do
    fails 0 'has unsent writes' "a copy of the objects is mounted for the $time time" \
        mount_url "$url" m "store_endpoint=$azure/staging,takeover,ignore=loss"
    ok "... without the original's writes" test ! -e m/name
    pagefs umount m
done
outputs '... which it keeps' unsent remount "store_endpoint=$azure/production"

crash az://data/f "store_endpoint=$azure/production"
copy_to_staging
quietly remount "store_endpoint=$azure/production" || bail 'no upload'
mkdir "$T/lagging"
fails 0 'lacks writes.*gone back in time' \
    'a reader of a lagging replica at another endpoint is told' \
    pagefs backup create "$url" "file://$T/lagging" --from-options "endpoint=$azure/staging"
fails 32 'lacks writes.*gone back in time' '... and a writer is refused' \
    mount_url "$url" m "store_endpoint=$azure/staging,takeover,ignore=loss"
ok '... until it is called a copy' \
    mount_url "$url" m "store_endpoint=$azure/staging,takeover,ignore=loss,local=${err##*local=}"
pagefs umount m
ok '... which is remembered' mount_url "$url" m "store_endpoint=$azure/staging"
pagefs umount m

mkdir .aws
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
profile() {
    printf '%s\n' '[profile own]' "endpoint_url=http://$1:$s3_port" aws_access_key_id=good \
        aws_secret_access_key=s3cret >.aws/config
}
url=s3://plain/e # which 0.6 has mounted with store_profile=own, at 127.0.0.1
profile 127.1
outputs 'another name in a profile' unsent remount store_profile=own
outputs "... which commands needn't repeat" unsent pagefs cat -V "$url" main:name
done_testing
