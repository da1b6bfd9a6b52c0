#!/bin/bash
# tier: integration
# "Stolen keys" in backups.md, on Ceph: a bucket with Object Lock and the guide's policy takes
# backups, and they are restored after everything in it was overwritten and deleted.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../radosgw.sh"
need_mounts
need jq openssl python3
test -z "${PAGEFS_TEST_S3_ENDPOINT-}" || skip_all 'needs to create users'
need_s3
export AWS_ENDPOINT_URL_S3=$s3_endpoint
v=$T/v m=$T/m vault=s3://vault/single
owner=$AWS_ACCESS_KEY_ID owners_secret=$AWS_SECRET_ACCESS_KEY
section=$(sed -n '/^## Stolen keys/,/^## /p' "$top/docs/guides/backups.md")
guide_json() { awk -v n="$1" '/^```/ { on = $0 == "```json" && ++i == n; next } on' <<<"$section"; }

# as USER COMMAND…
as() { AWS_ACCESS_KEY_ID=$1 AWS_SECRET_ACCESS_KEY=secret-of-$1 "${@:2}"; }
# send METHOD PATH FILE [OPTION…]: prints the answer, and fails unless it is a success.
send() {
    curl -sS --fail-with-body -m 120 -X "$1" --data-binary "@$3" -H 'content-type: text/plain' \
        --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
        -H "content-md5: $(openssl md5 -binary "$3" | base64)" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "${@:4}" "$s3_endpoint/$2"
}
# s3 METHOD PATH [BODY [OPTION…]]
s3() { printf %s "${3-}" >"$T/body" && send "$1" "$2" "$T/body" "${@:4}"; }
elements() { grep -o "<$1>[^<]*" | cut -d'>' -f2; }
# all_objects METHOD [BODY]
all_objects() { s3 "$1" "vault/{$(s3 GET vault | elements Key | paste -sd,)}" "${2-}"; }

for user in backup expiry; do
    quietly radosgw-admin -c "$ceph/conf" -n client.admin user create --uid=$user \
        --display-name=$user --access-key=$user --secret-key=secret-of-$user || bail 'no user'
done
lock='<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>
    <DefaultRetention><Mode>COMPLIANCE</Mode><Days>30</Days></DefaultRetention>
    </Rule></ObjectLockConfiguration>'
quietly s3 PUT vault '' -H 'x-amz-bucket-object-lock-enabled: true' &&
    quietly s3 PUT 'vault?object-lock=' "$lock" || bail 'no bucket with Object Lock'
ok "the guide's policy is accepted" s3 PUT 'vault?policy=' "$(guide_json 1 | sed s/123456789012//g)"
ok "its lifecycle rule is JSON" jq -e .Rules <(guide_json 2)

# Ceph 16 ignores conditions in a bucket with versioning, so pagefs refuses to write there. A proxy
# then adds them. The intruder and the restore go straight to Ceph.
writes_to=$s3_endpoint
if ! pagefs objstore check -q s3://vault/probe >"$T/probe" 2>&1; then
    port=$(free_port)
    writes_to=http://127.0.0.1:$port
    spawn "$top/tests/tools/s3conditions.py" "$port" "${s3_endpoint##*:}"
    diag 'this Ceph has no conditional writes with versioning: they go through a proxy'
fi
writing() { AWS_ENDPOINT_URL_S3=$writes_to as "$@"; }
ok 'the bucket takes conditional writes' writing expiry pagefs objstore check -q s3://vault/probe

# ---- three nights --------------------------------------------------------------------------------

(umask 077 && openssl rand -out "$T/key" 32)
key=key_file=$T/key
before=$(now)
ok 'the backup is encrypted' writing backup pagefs objstore key create -o "$key" "$vault"
mkvol "$v" && mount_vol "$v" "$m" -o branch=main || bail 'no volume'
mkdir "$T/files"
declare -a after
for night in 1 2 3; do
    head -c 2M /dev/urandom >"$T/files/$night"
    echo "night $night" >"$T/files/note"
    cp "$T"/files/{$night,note} "$m" && cp -r "$T/files" "$T/night$night" || bail 'no files'
    quietly pagefs gc -V "$m" # each night has other layers, and leaves garbage
    ok "backup $night" writing backup pagefs backup create -o "$key" "$v" "$vault"
    after[night]=$(now)
done
umount_vol "$m"
expire() { writing "$1" pagefs backup expire --keep 0 -o "$key" "$vault"; }
generations() { as backup pagefs backup list -j -o "$key" "$vault"; }
fails 1 AccessDenied "the backup's keys can't expire anything" expire backup
json '[.generations[].number]' '[1,2,3]' '... so all generations are there' generations
ok 'those for expiry can' expire expiry
json '[.generations[].number]' '[3]' '... which leaves the last' generations
pagefs dev-cluster start "$T/cluster" -n 1 --volumes shop,blog >"$T/cluster.log" ||
    bail 'no cluster'
quietly pagefs dev-cluster stop "$T/cluster"
ok 'a prefix is backed up' \
    writing backup pagefs backup create "file://$T/cluster/volumes" s3://vault/backup
copy_in() { # DIRECTORY: as another tool would
    local name
    while read -r name; do
        as backup send PUT "vault/copy/$name" "$1/$name" || return
    done < <(find "$1" -type f -printf '%P\n')
}
mkdir "$T/staged" && quietly pagefs backup create "$v" "file://$T/staged" ||
    bail 'no backup in a directory'
ok 'a backup from elsewhere is copied in' copy_in "$T/staged"
good=$(now)

# ---- the intruder --------------------------------------------------------------------------------

version=$(s3 GET 'vault?prefix=single%2Froot&versions=' | elements VersionId | head -n1)
tells 22 AccessDenied "the backup's keys can't delete" as backup s3 DELETE vault/single/root
tells 22 AccessDenied "those for expiry can't remove a version" \
    as expiry s3 DELETE "vault/single/root?versionId=$version"
tells 22 AccessDenied "nor can the bucket's owner" s3 DELETE "vault/single/root?versionId=$version"
ok 'everything is overwritten' as backup all_objects PUT 'pay up'
overwritten=$(now)
ok '... and deleted' as expiry all_objects DELETE
deleted=$(now)
fails 1 'key ring' 'the backup is gone' as backup pagefs backup restore -o "$key" "$vault" "$T/gone"
ok 'a name that XML forbids is put' as backup s3 PUT vault/single/a%01%20b
ok '... and more versions than a page of the list has' as backup s3 PUT 'vault/single/root#[1-1000]'

# ---- the restore ---------------------------------------------------------------------------------

export AWS_ACCESS_KEY_ID=backup AWS_SECRET_ACCESS_KEY=secret-of-backup
# has_night N VOLUME [OPTIONS]
has_night() {
    mount_vol "$2" "$m" -o "branch=main,ro${3-}" || return
    diff -r "$T/night$1" "$m"
    local same=$?
    pagefs umount "$m" && return "$same"
}
says 'DELETED.*Z  .*Z( +[1-9][0-9]*){3}' 'history shows the changes' \
    pagefs objstore history "$vault"
json '[.periods[].replaced] | add > 1000' true '... of all pages' \
    pagefs objstore history -j "$vault"
says '0 missing, 0 damaged' 'the earlier backup is intact' \
    pagefs backup verify -o "$key,as_of=$good" "$vault"
ok '... and restored' pagefs backup restore -o "$key,as_of=$good" "$vault" "$T/restored"
ok '... with all files' has_night 3 "$T/restored"
ok '... as is a generation that has expired since' \
    pagefs backup restore --generation 1 -o "$key,as_of=${after[3]}" "$vault" "$T/first"
ok '... with those of its night' has_night 1 "$T/first"
ok 'the copy is restored' pagefs backup restore -o "as_of=$good" s3://vault/copy "$T/copied"
ok '... with all files' has_night 3 "$T/copied"
in_place=",store_$key,local=$T/local,cache_dir=$T/cache,store_as_of"
mkdir -p "$T/s3:/vault" && cd "$T" || bail 'no directory for the log'
ok 'an earlier night is mounted in place' has_night 2 "$vault" "$in_place=${after[2]}"
tells 32 'read-only' '... but not for writing' mount.pagefs "$vault" "$m" -o "rw$in_place=$good"
not_ok '... which leaves no directory that remembers the time' test -e "$T/local/home"

# A backup stores a copy of its root after its layers, and before the root itself.
mapfile -t roots < <(s3 GET 'vault?prefix=single%2Froot-&versions=' | elements LastModified | sort)
for time in "${roots[@]}"; do
    [[ $time > ${after[2]} && $time < ${after[3]} ]] && middle=$time
done
ok 'in the middle of a backup, the one before counts' has_night 2 "$vault" "$in_place=$middle"

restore() { # the guide's commands
    grep '^pagefs' <<<"$section" |
        sed "s/as_of=[^ ]*/as_of=$good/; s,s3://bucket,file://$T/to," | bash -e
}
mkdir -p "$T/to/restored"
ok 'the prefix is restored as in the guide' restore
json '[.volumes[] | .name, .clean]' '["blog",true,"shop",true]' '... with its volumes' \
    pagefs check -j "file://$T/to/restored"

# ---- refusals ------------------------------------------------------------------------------------

look() { pagefs backup verify -o "$key,as_of=$1" "${2-$vault}"; }
fails 1 'keyring' 'a time after the attack shows its work' look "$overwritten"
fails 1 'no objects then' '... and delete markers hide what was before' look "$deleted"
fails 1 'no objects then; its oldest version is of' 'a time before the first backup' look "$before"
fails 1 'in the future' 'a time that has not come' look 2200-01-01
fails 1 'needs a bucket with versioning' 'a directory' look "$good" "file://$T/to"
fails 1 'read-only' 'a backup to the past' pagefs backup create -o "$key,as_of=$good" "$v" "$vault"
AWS_ACCESS_KEY_ID=$owner AWS_SECRET_ACCESS_KEY=$owners_secret
quietly s3 PUT "$s3_bucket/plain/root" text
fails 1 'versioning was off' 'a bucket without versions' look "$(now)" "s3://$s3_bucket/plain"
for right in GetObjectVersion ListBucketVersions; do
    quietly s3 PUT 'vault?policy=' "$(guide_json 1 | sed "s/123456789012//g; s/, \"s3:$right\"//")"
    fails 1 "needs s3:$right" "keys without $right" as expiry look "$good"
done
done_testing
