#!/bin/bash
# tier: integration
# sanitizers: address
# Azure Blob Storage, as Microsoft's emulator has it: the promises of a store, the archive tier, and
# all sources of keys.
. "$(dirname "$0")/../../clouds.sh"
need_mounts
need_azure http
cd "$T" || exit
check() { pagefs objstore check -q az://plain/keys "$@"; }

# ---- keys of the account -------------------------------------------------------------------------

ok 'a key' check -o storage_class=Cool
refuses "has no container 'none'" 'no such container' pagefs objstore check -q azure://none/x
refuses '403.*key or token is wrong' 'a wrong key' check -o account_key=s3cretAA
refuses Base64 '... or half of one' check -o account_key=s3cret
unset AZURE_STORAGE_KEY
refuses 'no keys for Azure.*AZURE_STORAGE_KEY' 'no keys' check
connection="AccountName=account;AccountKey=$account_key"
connection+=";BlobEndpoint=$AZURE_STORAGE_SERVICE_ENDPOINT"
AZURE_STORAGE_SERVICE_ENDPOINT=http://127.0.0.1:1 AZURE_STORAGE_CONNECTION_STRING=$connection \
    ok 'a connection string' check

sas=$(account_sas rcwdl)
AZURE_STORAGE_SAS_TOKEN=$(account_sas rl) refuses '403.*permissions rcwdl' 'a SAS to read' check
refuses 'write it as %2C' 'a SAS with a comma in an option' check -o "sas_token=$sas"
refuses 'write it as %2C' '... of a mount' mount.pagefs az://plain/v "$T" -o "store_sas_token=$sas"
for command in mkfs.pagefs 'pagefs status' "mount.pagefs $T" 'pagefs-pageserver --volumes'; do
    # shellcheck disable=SC2086 # several words
    refuses AZURE_STORAGE_SAS_TOKEN "${command%% /*} refuses a URL with a SAS" \
        $command "https://account.blob.core.windows.net/plain/v?$sas"
done
refuses AZURE_STORAGE_SAS_TOKEN '... also before the command' \
    pagefs -V "az://plain/v?$sas" status
refuses gateway "... but not among another program's arguments" \
    pagefs db run -- azcopy list "https://account.blob.core.windows.net/plain?$sas"
refuses 'use store_account_key=' "a key as a mount's own option" \
    mount.pagefs az://plain/v "$T" -o "account_key=$account_key"
refuses 'AZURE_STORAGE_CONNECTION_STRING' 'a connection string as the endpoint' \
    check -o "endpoint=$connection"
says 'branch=main$' "mkfs.pagefs doesn't show a SAS" \
    mkfs.pagefs az://plain/v -o "sas_token=${sas/,/%2C}"
mkdir remote
mount.pagefs az://plain/v remote -o "local=$T/a,cache_dir=$T/cache" \
    -o "store_account_key=$account_key" && adopt "$(daemon_pid "$T/a")" || bail 'no mount'
not_ok "... nor does a mount store a key" grep -l s3cret a/{home,lock} /proc/self/mountinfo
pagefs umount remote
AZURE_STORAGE_KEY=$account_key ok "the secondary region is read with the account's key" \
    pagefs backup restore -o account=account-secondary az://plain/v "$T/from-secondary"

mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main || bail 'no mount'
export AZURE_STORAGE_SAS_TOKEN="?$sas"
says 'Keep' 'cluster init' \
    pagefs cluster init a b c --store abfss://plain@account.dfs.core.windows.net/c
ok '... passes the keys on' grep -qF "AZURE_STORAGE_SAS_TOKEN='?$sas'" pagefs-cluster/store.env
unlike "$out" 'no keys' '... and misses none'

# A signature would notice that the proxy removes conditions.
conforms az://plain AZURE_STORAGE_SERVICE_ENDPOINT

# ---- the archive tier ----------------------------------------------------------------------------

head -c 1M /dev/urandom >m/file && quietly pagefs gc -V "$T/v"
ok "a mount backs up with the command's keys" pagefs backup create "$T/v" az://plain/backup
layer=$(curl -sf "$AZURE_STORAGE_SERVICE_ENDPOINT/plain?restype=container&comp=list&$sas" |
    grep -o 'backup/branches/1/layers/[^<]*' | head -n1)
azure_put "plain/$layer" comp=tier -H 'x-ms-access-tier: Archive' || bail "can't archive '$layer'"
tells 1 'cold.*rehydrate' 'a layer in the archive fails a verification' \
    pagefs backup verify az://plain/backup
tells 1 "${layer#backup/}.*rehydrate" '... and a backup, which names it' \
    pagefs backup create "$T/v" az://plain/backup
azure_put "plain/$layer" comp=tier -H 'x-ms-access-tier: Hot' || bail "'$layer' is gone"
ok '... is whole once it is rehydrated' pagefs backup verify az://plain/backup
ok '... and then a backup works' pagefs backup create "$T/v" az://plain/backup

# The test has its own network, so the emulator's usual port is free.
serve usual 10000 "${NODE-node}" "$azurite/main.js" --blobHost 127.0.0.1 --disableTelemetry \
    --silent --inMemoryPersistence
AZURE_STORAGE_CONNECTION_STRING=UseDevelopmentStorage=true \
    refuses ":10000 has no container 'plain'" "the emulator's own account accepts its key" check

# ---- identities ----------------------------------------------------------------------------------

need_azure https
unset AZURE_STORAGE_KEY AZURE_STORAGE_SAS_TOKEN
port=$(free_port)
entra=http://127.0.0.1:$port
serve entra "$port" python3 "$top/tests/tools/fakeentra.py" "$port"
check() { pagefs objstore check -q az://plain/keys -o "ca=$T/azurite.pem${1+,$1}"; }

AZURE_POD_IDENTITY_AUTHORITY_HOST=$entra ok "the machine's identity" check
AZURE_POD_IDENTITY_AUTHORITY_HOST=$entra refuses 'no keys.*400 invalid_client No.\)' \
    '... but not one that it lacks' check client_id=other
IDENTITY_ENDPOINT=$entra/msi IDENTITY_HEADER=header-s3cret ok "App Service's identity" check

export AZURE_AUTHORITY_HOST=$entra/ AZURE_TENANT_ID=tenant AZURE_CLIENT_ID=app
echo federated-s3cret >token
AZURE_FEDERATED_TOKEN_FILE=$T/token ok 'a workload identity' check
AZURE_CLIENT_SECRET=client-s3cret+/ ok 'a client secret' check
AZURE_CLIENT_SECRET=wrong-s3cret AZURE_POD_IDENTITY_AUTHORITY_HOST=$entra \
    refuses '400 invalid_client' "... which the machine's identity doesn't replace" check
AZURE_CLIENT_SECRET=client-s3cret+/ refuses 'gets no token' 'an unknown endpoint gets no token' \
    check "endpoint=${AZURE_STORAGE_SERVICE_ENDPOINT/127.0.0.1/localhost}"
done_testing
