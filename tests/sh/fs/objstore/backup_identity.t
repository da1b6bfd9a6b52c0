#!/bin/bash
# tier: full
# A backup is made with the command's identity, whether or not the volume is mounted.
. "$(dirname "$0")/../../clouds.sh"
need_mounts
need_accounts
cd "$T" || exit
mkdir bin saved volumes
cat >bin/az <<'END'
#!/bin/sh
test "$*" = 'account get-access-token --output json --resource https://storage.azure.com' || exit 2
test -n "$SIGNED_IN" || { echo 'Please sign in.' >&2 && exit 1; }
echo '{"accessToken": "t0ken.developer.4070908800", "expiresOn": "2099-01-01 00:00:00.000000"}'
END
chmod +x bin/az
PATH=$T/bin:$PATH
printf '[storage]\nconnection_string = BlobEndpoint=%s;SharedAccessSignature=a=b,c&sig=s3cret\n' \
    "$azure/company" >saved/config
application=(AZURE_CLIENT_ID=app AZURE_CLIENT_SECRET=s3cret)
machine='"identities": ["mount", "backup"], "sas": "s3cret"'

# writer VARIABLE=VALUE…: make a new backup, and print who has written it.
writer() {
    local name=data/$SRANDOM
    env "$@" pagefs backup create -q "${from-$T/v}" "az://$name" &&
        sed -n "s,^PUT /company/$name/.* 201 ,,p" azure.log | sort -u
}

identities() {
    outputs "$1: a managed identity" backup writer AZURE_CLIENT_ID=backup
    outputs '... an application at another login host' application \
        writer "${application[@]}" AZURE_TENANT_ID=china AZURE_AUTHORITY_HOST="$azure/china"
    outputs '... az login' developer writer SIGNED_IN=yes
    outputs "... az's file" - writer AZURE_CONFIG_DIR=saved
    refuses 'no keys' '... nobody stands in for an identity that is missing' \
        writer AZURE_CLIENT_ID=other SIGNED_IN=yes
    rules "$machine"', "denied": "backup"'
    refuses 403 '... or refused' writer AZURE_CLIENT_ID=backup
    rules "$machine"
}

rules "$machine"
mkvol "$T/v" || bail 'no volume'
identities unmounted
refuses 'az login.*Please sign in' 'no keys at all' writer
AZURE_CLIENT_ID=mount mount_vol "$T/v" "$T/m" -o branch=main || bail 'no mount'
identities mounted
outputs "a command without keys uses the mount's" mount writer
rules "$machine"', "denied": "developer"'
fails 0 'trying those of the mount' '... also if those that it came across are refused' \
    writer SIGNED_IN=yes
fails 1 403 "... but not in place of a token in the command's options" \
    pagefs backup create -q v az://data/given -o access_token=t0ken.developer.4070908800
unlike "$err" 'trying those' "... and it doesn't claim to try others"

rules "$machine"', "lifetime": 3, "hold": "/refs-"'
spawn writer AZURE_CLIENT_ID=backup
job=$!
wait_for 60 grep -q ' held ' azure.log
rules "$machine"
ok 'a backup outlasts its token' wait "$job"
ok '... which was refused' grep -q ' 401 backup' azure.log
not_ok 'the log has no secret' grep -E 's3cret|t0ken' v.log
chown nobody v
outputs "another user's mount doesn't get a login's token" mount writer SIGNED_IN=yes
chown root v
umount_vol "$T/m"

AZURE_CLIENT_ID=mount serve_prefix "$T/volumes" shop
mkdir served && mount.pagefs "$cluster/shop" served -o "branch=main,local=$T/state,nodiskcache" ||
    bail 'no served mount'
from=$cluster/shop outputs 'nor does a pageserver' mount writer SIGNED_IN=yes
from=$T/served outputs '... not even through a mount' mount writer SIGNED_IN=yes
pagefs umount served
from=$cluster/shop
outputs "... nor the machine's token" mount writer AZURE_CLIENT_ID=backup
outputs "... nor a file's key" mount writer AZURE_CONFIG_DIR=saved
outputs "... but the environment's key" - writer AZURE_STORAGE_SAS_TOKEN='a=b,c&sig=s3cret'
outputs '... or application' application writer "${application[@]}" AZURE_TENANT_ID=public
unset from

port=$(free_port)
serve s3 "$port" python3 "$top/tests/tools/fakes3.py" "$port"
export AWS_ENDPOINT_URL=http://127.0.0.1:$port
AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=s3cret mount_vol "$T/v" "$T/m" || bail 'no mount'
mkdir .aws
printf '%s\n' '[default]' aws_access_key_id=a aws_secret_access_key=s3cret \
    aws_session_token=expired >.aws/credentials
fails 0 'trying those of the mount' "an expired session in a file doesn't stop a backup" \
    pagefs backup create v s3://plain/a
AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=s3cret \
    ok "a pageserver gets the environment's keys for S3" \
    pagefs backup create "$cluster/shop" s3://plain/b
done_testing
