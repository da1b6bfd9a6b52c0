#!/bin/bash
# tier: full
# sanitizers: address
# Google Cloud Storage, as its reference describes it: the promises of a store, and all sources of
# keys.
. "$(dirname "$0")/../../clouds.sh"
need_mounts
need_google
cd "$T" || exit
conforms gs://plain STORAGE_EMULATOR_HOST

check() { pagefs objstore check -q gs://plain/keys "$@"; }
refuses "has no bucket 'none'" 'no such bucket' pagefs objstore check -q gs://none/x
refuses 'not an option of gs://' "an option of another cloud" check -o profile=mine
refuses 'gets no token.*STORAGE_EMULATOR_HOST' 'an unknown endpoint gets no token' \
    check -o "endpoint=${google/127.0.0.1/localhost}"
unset GOOGLE_APPLICATION_CREDENTIALS
refuses 'no keys for Google.*gcloud auth' 'no keys' check -o timeout=1s
GCE_METADATA_HOST=${google#http://} ok "the machine's service account" check

# ---- HMAC keys -----------------------------------------------------------------------------------

says ListBucketResult "the stand-in verifies signatures as curl makes them" curl -sf \
    --aws-sigv4 goog:goog:auto:storage --user GOOGKEY:hmac-s3cret "$google/plain/?list-type=2"
ok 'an HMAC key' check -o access_key_id=GOOGKEY,secret_access_key=hmac-s3cret
GS_ACCESS_KEY_ID=GOOGKEY GS_SECRET_ACCESS_KEY=wrong-s3cret \
    refuses 'SignatureDoesNotMatch.*secret of the HMAC key' '... that is wrong' check
GOOGLE_OAUTH_ACCESS_TOKEN=old-s3cret refuses '401.*has expired' 'a token that is wrong' check

# ---- files of credentials ------------------------------------------------------------------------

# with FILTER FILE: check with the credentials that jq makes of that file.
with() { jq --arg at "$google" "$1" "$2" >other.json && check -o credentials_file=other.json; }
mkdir gcloud
user=gcloud/application_default_credentials.json
jq -n --arg at "$google" '{type: "authorized_user", client_id: "gcloud", token_uri: "\($at)/token",
    client_secret: "client-s3cret", refresh_token: "refresh-s3cret"}' >$user
jq -n --arg at "$google" '{type: "external_account", audience: "//pool/provider",
    subject_token_type: "urn:ietf:params:oauth:token-type:jwt", token_url: "\($at)/sts",
    credential_source: {file: "subject"}}' >external.json
echo subject-s3cret >subject
# shellcheck disable=SC2016 # jq's variable
{
    impersonation='service_account_impersonation_url: "\($at)/impersonate"'
    by_url='.credential_source = {url: "\($at)/subject", headers: {Metadata: "true"},
        format: {type: "json", subject_token_field_name: "value"}}'
}

CLOUDSDK_CONFIG=$T/gcloud ok "gcloud's default credentials" check
refuses 'other.json.*400 invalid_grant' '... that were revoked' \
    with '.refresh_token = "old-s3cret"' $user
ok '... for a service account' \
    with "{type: \"impersonated_service_account\", source_credentials: ., $impersonation}" $user
ok 'an external account' with . external.json
ok '... for a service account' with ". + {$impersonation}" external.json
ok '... with a token from a URL' with "$by_url" external.json
refuses 'a file or a URL' "... but not from AWS" \
    with "$by_url"' | .credential_source.environment_id = "aws1"' external.json
KEY=$(openssl genrsa 2048) refuses '400 invalid_grant' "another key than the service account's" \
    with '.private_key = env.KEY' account.json
refuses "isn't a valid key" '... or none' with '.private_key = "s3cret"' account.json
GCE_METADATA_HOST=${google#http://} refuses 'cannot be read' \
    "a file that is missing isn't replaced by the machine's identity" \
    check -o credentials_file=none.json
GOOGLE_APPLICATION_CREDENTIALS=$(<account.json) refuses 'name of a file' 'a key for its file' check

# ---- other processes -----------------------------------------------------------------------------

mkvol "$T/v" && mount_vol "$T/v" "$T/m" || bail 'no mount'
GOOGLE_APPLICATION_CREDENTIALS=account.json ok "a mount backs up with the command's credentials" \
    pagefs backup create "$T/v" gs://plain/backup
says 'no keys for the store.*GOOGLE_APPLICATION_CREDENTIALS' 'cluster init asks for keys' \
    pagefs cluster init a b c --store gs://plain/volumes
ok '... and keeps the endpoint' grep -q "^STORAGE_EMULATOR_HOST='$google'" pagefs-cluster/store.env
done_testing
