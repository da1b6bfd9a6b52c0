#!/bin/bash
# tier: integration
# sanitizers: address
# pagefs objstore check: a directory, a real S3 store, and what it says of others. Encrypted stores.
# Where keys come from.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../radosgw.sh"
tools=$(cd "$(dirname "$0")/../../../tools" && pwd)
need jq python3 openssl

# ---- wrong usage, directories --------------------------------------------------------------------

tells 2 'one store is needed' 'no store' pagefs objstore check
tells 2 'one store is needed' 'two of them' pagefs objstore check a b
tells 2 "a bucket's name" 's3:// without a bucket' pagefs objstore check s3:///x
tells 2 'is not an option' 'an unknown option' pagefs objstore check "$T" -o color=red
tells 2 'begin with http' 'an endpoint that is none' pagefs objstore check s3://abc -o endpoint=x
tells 1 'no such directory; mkdir' 'no such directory' pagefs objstore check "$T/none"
like "$(pagefs objstore check --help)" 'Exit codes' 'there is help'

mkdir "$T/dir"
ok 'a directory' pagefs objstore check "$T/dir"
ok 'a directory as an URL' pagefs objstore check -q "file://$T/dir"
outputs '... and nothing is left' '' find "$T/dir" -type f ! -name .lock
is "$(pagefs objstore check --json "$T/dir" | jq -c '[.usable, (.checks | length),
    .measured.get_ms > 0, .requests.put > 1000]')" '[true,6,true,true]' '... as JSON'
touch "$T/dir/.pagefs-check.old"
: >"$T/dir/file" && rm -r "$T/dir/.pagefs-check" && : >"$T/dir/.pagefs-check"
tells 1 'pagefs can.t use this store' 'a file where a directory must be' \
    pagefs objstore check "$T/dir"

# ---- encrypted stores ----------------------------------------------------------------------------

# key COMMAND OPTIONS [OPTION…]: pagefs objstore key, on the store of the test.
key() {
    local command=$1 options=$2
    shift 2
    pagefs objstore key "$command" "$enc" -o "$enc_at$options" "$@"
}
enc_check() { pagefs objstore check -q "$enc" -o "$enc_at$1"; }
slots() { key list timeout=30s -j | jq -c '[.slots[].kind]'; }
slot() { key list timeout=30s -j | jq -r ".slots[$1].slot"; } # the id of one

secret_file() { (umask 077 && cat >"$T/$1"); }
openssl rand 32 | secret_file key
openssl rand -hex 32 | secret_file other-key
printf 'some words\nno words\n' | secret_file words
printf 'wrong words\n' | secret_file wrong-words
secret_file no-words </dev/null

# encrypted STORE OPTIONS: all that can be done with one that is empty. OPTIONS end with a comma.
encrypted() {
    enc=$1 enc_at=$2
    local by=key_file=$T/key words=passphrase_file=$T/words

    tells 1 'no key ring.*objstore key create' "$enc: no key ring" enc_check "$by"
    tells 1 'no key ring' '... to list' key list timeout=30s
    ok '... is made' key create "$by"
    tells 1 'has a key ring already' '... once' key create "$by"
    ok 'it can be used with its key' pagefs objstore check "$enc" -o "$enc_at$by"
    ok '... for a while' "${PAGEFS_TEST_TOOLS:?is set by the Makefile}/objload" "$enc" \
        "$enc_at$by" 1
    tells 1 'is encrypted.*key_file=FILE or passphrase_file=FILE' '... not without' \
        enc_check timeout=30s
    tells 1 'key file opens none of the 1 slots' '... not with another' \
        enc_check "key_file=$T/other-key"
    is "$(slots)" '["key file"]' 'one slot'
    tells 1 'last slot' '... that stays' key remove "$by" "$(slot 0)"

    ok 'a passphrase is added' key add "$by" --new-passphrase-file "$T/words"
    is "$(slots)" '["key file","passphrase"]' '... as another slot'
    like "$(key list "$words")" $'\n[0-9a-f]{8} +passphrase +128 MiB +yes$' '... and opens that'
    is "$(key list timeout=30s -H | cut -f2,4)" $'key file\t-\npassphrase\t-' \
        '... for scripts'
    ok '... and the store' enc_check "$words"
    tells 1 'passphrase opens none' 'a wrong one' enc_check "passphrase_file=$T/wrong-words"
    tells 1 'passphrase opens none' '... adds nothing' key add "passphrase_file=$T/wrong-words" \
        --new-key-file "$T/other-key"
    ok 'another key file' key add "$words" --new-key-file "$T/other-key"
    first=$(slot 0)
    tells 1 "without slot $first.*opens none" 'what opens a slot does not remove it' \
        key remove "$by" "$first"
    ok 'by another it is removed' key remove "$words" "$first"
    tells 1 "no slot $first" '... once, whatever stands in its place' key remove "$words" "$first"
    tells 1 'key file opens none' '... and opens nothing' enc_check "$by"
    ok '... what was added does' enc_check "key_file=$T/other-key"
    ok '... and removes the passphrase' key remove "key_file=$T/other-key" "$(slot 0)"
    tells 1 'passphrase opens none|this passphrase' '... which opens nothing' enc_check "$words"
    is "$(slots)" '["key file"]' '... so one slot is left'
}

mkdir "$T/encrypted"
encrypted "$T/encrypted" ''
# not_sealed DIR: files in it that aren't encrypted objects.
not_sealed() {
    local file
    find "$1" -type f ! -name .lock ! -path "$1/keyring" | while read -r file; do
        test "$(head -c4 "$file")" = pfsX || echo "$file"
    done
}
mkvol "$T/volume"
mkdir "$T/backup"
ok 'a store for a backup' pagefs objstore key create "$T/backup" -o "key_file=$T/key"
ok '... which is encrypted' pagefs backup create "$T/volume" "file://$T/backup" -o "key_file=$T/key"
outputs '... all of it' '' not_sealed "$T/backup"
tells 1 'is encrypted' '... not made without the key' \
    pagefs backup create "$T/volume" "file://$T/backup"
tells 1 'is encrypted' '... nor read' pagefs backup restore "file://$T/backup" "$T/volume-again"
ok '... but with it' pagefs backup restore "file://$T/backup" "$T/volume-again" -o "key_file=$T/key"
ok '... and is the volume' pagefs check "$T/volume-again"

outputs 'all files in the directory are encrypted' '' not_sealed "$T/encrypted"
ok '... of which there are some' test -s "$T/encrypted/load/counter"
outputs '... and none of the check is left' '' find "$T/encrypted" -path '*/.pagefs-check/*' -type f

enc=$T/encrypted enc_at=''
cp "$T/encrypted/keyring" "$T/keyring"
sed -i 's/keyfile/keyfilf/' "$T/encrypted/keyring"
tells 1 "isn't a key ring, or it is damaged" 'a damaged key ring' enc_check "key_file=$T/other-key"
cp "$T/keyring" "$T/encrypted/keyring"
is "$(pagefs objstore check --json "$enc" | jq -c '[.usable, .checks[].ok]')" '[false,false]' \
    'without a key, as JSON'

mkdir "$T/used"
: >"$T/used/file"
enc=$T/used
tells 1 "isn't empty, there is 'file'" 'a store that is used' key create "key_file=$T/key"
chmod 644 "$T/key" "$T/words"
tells 1 'other users have access.*chmod 600' 'a key that all may read' enc_check "key_file=$T/key"
tells 1 'other users have access' '... or passphrase' enc_check "passphrase_file=$T/words"
tells 1 'other users have access' '... to be added' pagefs objstore key add "$T/encrypted" \
    -o "key_file=$T/other-key" --new-key-file "$T/key"
chmod 600 "$T/key" "$T/words"
tells 1 'cannot open the key file' 'a key file that is missing' enc_check "key_file=$T/none"
tells 2 'a passphrase has 1 to' 'no passphrase in its file' enc_check "passphrase_file=$T/no-words"
tells 2 'a key file has 32 bytes' 'a passphrase as a key' enc_check "key_file=$T/words"
tells 2 'one of them' 'both' enc_check "key_file=$T/key,passphrase_file=$T/words"
tells 2 'must name the secret' 'neither' key create timeout=1s
tells 2 'must name the secret' '... nor options' pagefs objstore key create "$T/used"
tells 2 'the new secret is missing' 'nothing new' key add "key_file=$T/key"
tells 2 'the new secret is missing' 'two that are new' \
    key add "key_file=$T/key" --new-key-file "$T/key" \
    --new-passphrase-file "$T/words"
tells 2 'id is missing' 'no slot' key remove "key_file=$T/key"
tells 2 'an id of 8' 'a slot that is none' key remove "key_file=$T/key" x
tells 2 'one operand too many' 'too much' key remove "key_file=$T/key" 1 2
tells 2 'one store is needed' 'no store' pagefs objstore key list
tells 2 'objstore key create' 'no command' pagefs objstore key
for command in create list add remove; do
    like "$(pagefs objstore key "$command" --help)" 'passphrase_file=.*Exit codes' "help: $command"
done

# ---- a real store --------------------------------------------------------------------------------

need_s3
store=s3://$s3_bucket/some/prefix
at=endpoint=$s3_endpoint
check() { pagefs objstore check "$store" -o "$at" "$@"; }
ok 'an S3 store' check -q
is "$(check --json | jq -c '[.usable, .checks[].ok]')" '[true,true,true,true,true,true,true]' \
    '... as JSON'
ok '... by its root' pagefs objstore check -q "s3://$s3_bucket" -o "$at"
ok '... by the environment' env AWS_ENDPOINT_URL_S3="$s3_endpoint" pagefs objstore check -q "$store"
ok '... with a storage class' pagefs objstore check -q "$store" -o "$at,storage_class=STANDARD"

encrypted "s3://$s3_bucket/encrypted" "$at,"

tells 1 "has no bucket 'none-such'" 'no such bucket' \
    pagefs objstore check -q s3://none-such/x -o "$at"
tells 1 "has no bucket 'none-such'" '... with a key' \
    pagefs objstore check -q s3://none-such/x -o "$at,key_file=$T/key"
tells 1 "has no bucket 'none-such'" '... to be made' \
    pagefs objstore key create s3://none-such/x -o "$at,key_file=$T/key"
tells 1 'refuses: 403 SignatureDoesNotMatch.*secret key is wrong' 'a wrong secret key' \
    env AWS_SECRET_ACCESS_KEY=wrong pagefs objstore check -q "$store" -o "$at"
tells 1 'refuses: 403 InvalidAccessKeyId.*access key is wrong' 'an unknown access key' \
    env AWS_ACCESS_KEY_ID=nobody pagefs objstore check -q "$store" -o "$at"
tells 1 'no keys for S3.*AWS_ACCESS_KEY_ID.*profile' 'no keys' \
    env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY pagefs objstore check -q "$store" -o "$at"
tells 1 'no secret access key' 'half of the keys' \
    env -u AWS_SECRET_ACCESS_KEY pagefs objstore check -q "$store" -o "$at"
# It says so after 2 s, and may give up 2 s before its time is over.
tells 1 'attempts.*waiting for http://127.0.0.1:.* more at most' 'nobody there, and it is said' \
    pagefs objstore check -q "$store" -o "endpoint=http://127.0.0.1:$(free_port),timeout=8s"

# ---- a clock that is wrong -----------------------------------------------------------------------

need faketime
for by in -3h +2d; do
    ! is_sanitized || break
    ok "a clock that is off by $by" faketime -f "$by" \
        env FAKETIME_DONT_FAKE_MONOTONIC=1 pagefs objstore check -q "$store" -o "$at"
done

# ---- where keys come from ------------------------------------------------------------------------

id=$AWS_ACCESS_KEY_ID secret=$AWS_SECRET_ACCESS_KEY
port=$(free_port)
"$tools/fakeaws.py" "$port" a-role >"$T/asked" 2>&1 &
adopt "$!"
answers() { curl -s -o "$T/answer" "http://127.0.0.1:$port/"; }
wait_for 60 answers || bail 'no stand-in for the services of Amazon'
unset AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY

ok 'keys as options' pagefs objstore check -q "$store" \
    -o "$at,access_key_id=$id,secret_access_key=$secret"
cat >"$T/credentials" <<END
[default]
aws_access_key_id = wrong
aws_secret_access_key = wrong
[mine]
aws_access_key_id = $id
aws_secret_access_key = $secret
END
cat >"$T/config" <<END
[profile mine]
region = us-east-1
endpoint_url = $s3_endpoint
END
files=(AWS_SHARED_CREDENTIALS_FILE="$T/credentials" AWS_CONFIG_FILE="$T/config")
ok '... and endpoint of a profile' env "${files[@]}" AWS_PROFILE=mine \
    pagefs objstore check -q "$store"
ok '... that is an option' env "${files[@]}" AWS_ACCESS_KEY_ID=x AWS_SECRET_ACCESS_KEY=y \
    pagefs objstore check -q "$store" -o profile=mine
tells 1 'refuses: 403' '... of the default one' env "${files[@]}" \
    pagefs objstore check -q "$store" -o "$at"
metadata=(AWS_EC2_METADATA_DISABLED=false
    AWS_EC2_METADATA_SERVICE_ENDPOINT="http://127.0.0.1:$port")
ok 'keys of the machine' env "${metadata[@]}" pagefs objstore check -q "$store" -o "$at"
like "$(<"$T/asked")" 'PUT /latest/api/token.*security-credentials/a-role' \
    '... from its metadata service'
printf 'good\n' >"$T/token"
web=(AWS_WEB_IDENTITY_TOKEN_FILE="$T/token" AWS_ROLE_ARN=arn:a:role/r
    AWS_ENDPOINT_URL_STS="http://127.0.0.1:$port")
ok 'keys for a web identity' env "${web[@]}" pagefs objstore check -q "$store" -o "$at"
printf 'bad\n' >"$T/token"
tells 1 'web identity.*403' '... that is refused' env "${web[@]}" \
    pagefs objstore check -q "$store" -o "$at"
rm "$T/token"
tells 1 'cannot be read' '... without its token' env "${web[@]}" pagefs objstore check -q "$store" \
    -o "$at"

done_testing
