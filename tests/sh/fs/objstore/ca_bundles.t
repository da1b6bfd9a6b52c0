#!/bin/bash
# tier: full
# A store whose certificate is from a private authority is trusted if the cloud's own tools are set
# up for it. Otherwise the failure comes at once, and names the option.
. "$(dirname "$0")/../../clouds.sh"
need_mounts
need_namespace
need_google
need_two_places
cd "$T" || exit
for name in ca other; do
    quietly openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name \
        -addext subjectAltName=IP:127.0.0.1 -keyout $name.key -out $name.pem ||
        bail 'no certificate'
done

# with_tls PORT: sets $secure to the same server behind TLS.
with_tls() {
    local port
    port=$(free_port)
    serve "tls-$port" "$port" python3 "$top/tests/tools/tlsfront.py" "$port" "$1" ca.pem ca.key
    secure=https://127.0.0.1:$port
}
# check VARIABLE=VALUE…: of $url. The timeout is longer than any test may take.
check() { env "$@" timeout 100 pagefs objstore check -q "$url" -o "timeout=1h${options-}"; }

# ---- S3 ------------------------------------------------------------------------------------------

with_tls "$s3_port"
export AWS_ENDPOINT_URL=$secure AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=s3cret
url=s3://plain/check
tells 1 'certificate.*ca=FILE' 'an unknown authority is refused at once' check
tells 1 'other.pem.*ca=FILE' '... also with the wrong bundle' check AWS_CA_BUNDLE=other.pem
ok 'AWS_CA_BUNDLE' check AWS_CA_BUNDLE=ca.pem REQUESTS_CA_BUNDLE=other.pem
options=,ca=other.pem tells 1 'ca=FILE' '... is replaced by ca=' check AWS_CA_BUNDLE=ca.pem
printf '[default]\nca_bundle = %s\n' "$T/ca.pem" >config
ok "the profile's ca_bundle" check AWS_CONFIG_FILE=config
tells 1 'other.pem' '... comes after the variable' \
    check AWS_CONFIG_FILE=config AWS_CA_BUNDLE=other.pem
mkdir hashed && cp ca.pem hashed && openssl rehash hashed
ok 'REQUESTS_CA_BUNDLE, which may be a directory' check REQUESTS_CA_BUNDLE=hashed

AWS_CA_BUNDLE=ca.pem mkvol s3://plain/v || bail 'no volume'
mkdir m
fails 32 'store_ca=FILE' 'a mount fails at once, too' \
    timeout 100 mount.pagefs s3://plain/v m -o store_timeout=1h

# This test has its own mounts, so only it sees the system trust that authority.
system=/etc/ssl/certs/ca-certificates.crt
if test -e $system; then
    mount --bind ca.pem $system
    ok "the system's certificates still count beside a bundle" check AWS_CA_BUNDLE=other.pem
    ok "... also if that can't be read" check AWS_CA_BUNDLE=missing.pem
    umount $system
else
    skip "the system's certificates" "needs $system"
fi

# ---- Azure ---------------------------------------------------------------------------------------

with_tls "${azure##*:}"
export AZURE_STORAGE_SERVICE_ENDPOINT=$secure/company AZURE_STORAGE_KEY=$account_key
url=az://data/check
tells 1 'ca=FILE' "Azure ignores Amazon's variable" check AWS_CA_BUNDLE=ca.pem
ok '... and takes REQUESTS_CA_BUNDLE' check REQUESTS_CA_BUNDLE=ca.pem
ok '... or CURL_CA_BUNDLE' check CURL_CA_BUNDLE=ca.pem

# ---- Google --------------------------------------------------------------------------------------

with_tls "${google##*:}"
url=gs://plain/check
jq -n --arg url "$secure/token" '{type: "authorized_user", client_id: "gcloud",
    client_secret: "client-s3cret", refresh_token: "refresh-s3cret", token_uri: $url}' >user.json
export GOOGLE_APPLICATION_CREDENTIALS=user.json
tells 1 'a token from.*ca=FILE' "a token service's certificate is refused at once" check
ok "Google takes gcloud's variable" check CLOUDSDK_CORE_CUSTOM_CA_CERTS_FILE=ca.pem
mkdir -p gcloud/configurations && echo work >gcloud/active_config
printf '[core]\ncustom_ca_certs_file = %s\n' "$T/ca.pem" >gcloud/configurations/config_work
ok '... or its active configuration' check CLOUDSDK_CONFIG=gcloud

done_testing
