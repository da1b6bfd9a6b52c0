#!/bin/bash
# tier: full
# sanitizers: address
# On Azure and Google, too, a backup that was overwritten and deleted is restored from its versions.
. "$(dirname "$0")/../../clouds.sh"
need_mounts
need_accounts
need_google
cd "$T" || exit
export AZURE_STORAGE_KEY=$account_key
token=$(curl -s -H 'Metadata-Flavor: Google' "$google/token" | jq -r .access_token)
mkvol "$T/v" && mount_vol "$T/v" "$T/m" -o branch=main || bail 'no mount'

# survives URL LOG ADDRESS [OPTION of curl…]
survives() {
    local url=$1 night path
    times=()
    for night in 0 1 2; do
        head -c 300k /dev/urandom | tee "night$night" >m/table
        quietly pagefs gc -V m && quietly pagefs backup create --keep 0 m "$url" || bail 'no backup'
        times+=("$(now)")
    done
    sleep 1 # on Google, an object that is back within a second counts as replaced
    while read -r path; do
        curl -sf "${@:4}" -X PUT -d ransom "$3$path" || bail "can't overwrite $path"
        [[ $path == */root ]] || curl -sf "${@:4}" -X DELETE "$3$path"
    done < <(awk '$1 == "PUT" { print $2 }' "$2" | sort -u)
    tells 1 root "$url: the backup is destroyed" pagefs backup verify "$url"
    json '.periods[0] | .created > 5 and .replaced > 5' true '... which its history shows' \
        pagefs objstore history -j "$url"
    for night in 0 2; do
        ok "... as of night $night it is intact" \
            pagefs backup verify -o "as_of=${times[night]}" "$url"
        rm -rf restored && quietly pagefs backup restore -o "as_of=${times[night]}" "$url" restored
        ok '... and is restored' cmp "night$night" <(pagefs cat -V restored main:table)
    done
}

survives az://vault/b azure.log "$azure"
survives gs://versioned/b google.log "$google" -H "Authorization: Bearer $token"
json '.periods[0].deleted > 5' true "Google's history has the deletions" \
    pagefs objstore history -j gs://versioned/b
ok "generations needn't be times" pagefs backup verify -o "as_of=${times[0]}" gs://numbered/b
refuses 'when they were written' '... unless nothing else tells the time' \
    pagefs backup verify -o "as_of=${times[0]}" gs://numbered-changed/b

rules '"immutable": true'
refuses 'needs a version-level policy' "a container's policy is explained" \
    pagefs backup create m az://vault/c
refuses 'needs versioning' "... and so is Google's" pagefs backup create m gs://retained/c
done_testing
