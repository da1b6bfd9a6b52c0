#!/bin/bash
# tier: full
# A running mount takes new keys, and isn't restarted unless its successor can use the store.
. "$(dirname "$0")/../../clouds.sh"
need_mounts
need_namespace
need_accounts
cd "$T" || exit
mkdir .azure
save() { printf '[storage]\naccount = %s\nsas_token = sig=%s\n' "$@" >.azure/config; }
has_no_problems() { test "$(json_of .problems pagefs status m)" = '[]'; }
# A background upload may have met the revoked key. That prevents a restart until its next attempt.
uploads() { echo order >>m/orders && pagefs sync m && wait_for 60 has_no_problems; }
stays() { refuses "nothing was changed.*$1" "$2" pagefs restart m; }

rules '"sas": "s3cret1"'
export AZURE_STORAGE_SAS_TOKEN=sig=s3cret1
(umask 077 && openssl rand -out key 32)
quietly pagefs objstore key create az://data/v -o key_file=key &&
    mkfs.pagefs -q az://data/v -o key_file=key &&
    mount_url az://data/v m supervise,store_key_file=key &&
    quietly uploads || bail 'no mount'

rules '"sas": "s3cret+2"'
stays 403 'no restart with a SAS that was revoked'
save other s3cret%%2B2
stays 403 "... nor with another account's"
save company s3cret%%2B2
ok "the mount takes the new SAS from az's file" uploads
refuses 403 '... but a check of the old one fails' pagefs objstore check -q az://data/check
ok '... its successor takes it, too' pagefs restart m
rules '"sas": "s3cret3"'
save company s3cret3
ok '... and the next one' uploads

rules '"sas": "s3cret3", "read_only": true'
stays PermissionMismatch "no restart with keys that can't write"
rules '"sas": "s3cret3"'
mv key key.away
stays 'key: No such' '... nor without the key file'
mv key.away key
outputs 'the mount has lasted' 3 grep -c order m/orders
pagefs status -j m >status.json
not_ok 'no secret is shown or stored' grep -rl s3cret m.log status.json /var/lib/pagefs
pagefs umount m

# ---- tokens --------------------------------------------------------------------------------------

unset AZURE_STORAGE_SAS_TOKEN
rules '"identities": ["machine"], "lifetime": 16'
mount_url az://data/v m store_key_file=key || bail 'no mount'
rules '"identities": ["machine"], "stall": true'
ok 'an idle mount renews its token' wait_for 60 grep -q 'token stalls' azure.log
echo order >>m/orders
ok '... and uses the old one while the service is silent' timeout 7 pagefs sync m
rules '"identities": ["machine"]'
ok '... and ends' pagefs umount m
done_testing
