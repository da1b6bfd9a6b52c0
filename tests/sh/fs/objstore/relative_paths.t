#!/bin/bash
# tier: full
# Relative paths in options, variables and profiles keep their meaning when a mount has left its
# directory, when it is restarted, and when a command uses the options that it has stored.
. "$(dirname "$0")/../../clouds.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need_namespace
need_google
need_two_places
# Its name begins like that of the mount point.
mkdir "$T/m-keys" && cd "$T/m-keys" || exit
m=$T/m

uploads() { echo row >>"$m/table" && pagefs sync "$m"; }
# renews NAME URL [OPTIONS]: the mount uploads after $expire has made it search for keys again.
renews() {
    mount_url "$2" m "store_timeout=10s${3:+,$3}" && quietly uploads || bail "no mount: $1"
    $expire
    ok "$1" uploads
    pagefs umount "$m" 2>/dev/null
}

# ---- Google --------------------------------------------------------------------------------------

revoke() { curl -sf -o /dev/null -X POST "$google/revoke"; }
expire=revoke
for name in variable option gcloud subject restart; do
    mkvol gs://plain/$name || bail 'no volume'
done
cp "$T/account.json" key.json
GOOGLE_APPLICATION_CREDENTIALS=key.json renews GOOGLE_APPLICATION_CREDENTIALS gs://plain/variable
unset GOOGLE_APPLICATION_CREDENTIALS
renews store_credentials_file gs://plain/option store_credentials_file=key.json
mkdir gcloud && cp key.json gcloud/application_default_credentials.json
CLOUDSDK_CONFIG=gcloud renews CLOUDSDK_CONFIG gs://plain/gcloud
echo subject-s3cret >subject
jq -n --arg url "$google/sts" '{type: "external_account", audience: "//pool/provider",
    token_url: $url, subject_token_type: "urn:ietf:params:oauth:token-type:jwt",
    credential_source: {file: "subject"}}' >external.json
GOOGLE_APPLICATION_CREDENTIALS=$PWD/external.json \
    renews "an external account's file" gs://plain/subject

mount_url gs://plain/restart m supervise,store_credentials_file=key.json || bail 'no mount'
ok 'a restart finds the file' env -C / pagefs restart "$m"
revoke
ok '... and so does the new process later' uploads
pagefs umount "$m"
ok 'a command in another directory uses the stored options' \
    env -C / pagefs snapshot create later -V gs://plain/restart

# ---- S3 ------------------------------------------------------------------------------------------

port=$(free_port)
AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=s3cret \
    serve sts "$port" python3 "$top/tests/tools/fakeaws.py" "$port" none
export AWS_ENDPOINT_URL=http://127.0.0.1:$s3_port AWS_ENDPOINT_URL_STS=http://127.0.0.1:$port/
AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=s3cret mkvol s3://plain/v || bail 'no volume'

# The keys of this process are valid for two seconds. It counts its runs.
cat >keys.sh <<'END'
#!/bin/sh
echo >>runs
echo "{\"AccessKeyId\": \"good\", \"SecretAccessKey\": \"s3cret\","
echo " \"Expiration\": \"$(date -u -d '+2 seconds' +%FT%TZ)\"}"
END
chmod +x keys.sh
printf '[default]\ncredential_process = ./keys.sh\n' >config
has_run() { uploads && test "$(wc -l <runs)" -ge "$1"; }
runs_again() { wait_for 60 has_run $(($(wc -l <runs) + 1)); }
expire=runs_again
AWS_CONFIG_FILE=config renews "AWS_CONFIG_FILE, and a profile's credential_process" s3://plain/v

# A backup opens its store anew, and the command's own search fails in another directory.
echo good >token
mkvol "$T/plain" && AWS_WEB_IDENTITY_TOKEN_FILE=token AWS_ROLE_ARN=arn:a:role/r \
    mount_vol "$T/plain" "$m" || bail 'no mount'
ok AWS_WEB_IDENTITY_TOKEN_FILE env -C / pagefs backup create -q "$m" s3://plain/backup
umount_vol "$m"

# ---- a served mount ------------------------------------------------------------------------------

served_up || bail 'no pageserver'
cp "$certs"/{ca.pem,writer.pem,writer.key} .
certificate=ca=ca.pem,cert=writer.pem,key=writer.key
elsewhere served branch=main || bail 'no mount'
says "cert=$T/m-keys/writer.pem" "a mount's certificate, which it reloads" pagefs status "$T/served"
umount_vol "$T/served"

done_testing
