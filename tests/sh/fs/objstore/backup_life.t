#!/bin/bash
# tier: full
# sanitizers: address
# A backup in a bucket that is full, locked, tiered or copied; expiry as a step of its own.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need python3 curl jq

v=$T/v m=$T/m backup=file://$T/backup
put() { # TEXT: a state with a layer of its own, and no history
    mount_vol "$v" "$m" -o branch=main && head -c 1M /dev/urandom >"$m/noise" &&
        echo "$1" >"$m/day" && quietly pagefs gc -V "$v" && umount_vol "$m"
}
numbers() { pagefs backup list -j "$1" | jq -c "[.generations[] | ${2-.} | .number]"; }
day_in() { pagefs cat -V "$1" main:day; }

mkdir "$T"/{backup,second} && mount -t tmpfs -o size=4500k tmpfs "$T/backup" && mkvol "$v" &&
    quietly pagefs retention --time 0 -V "$v" && quietly pagefs branch create dev -V "$v" ||
    bail 'no volume'

# ---- a full disk ---------------------------------------------------------------------------------

for day in monday tuesday wednesday thursday; do
    put $day && pagefs backup create -q --keep 30d "$v" "$backup" || bail 'no backup'
    test $day != monday || pagefs backup create -q "$backup" "file://$T/second" ||
        bail 'no second backup'
    test $day != monday || quietly pagefs branch delete dev -V "$v"
done
put friday || bail 'no commit'
fails 1 'No space.*backup expire' 'a full disk' pagefs backup create "$v" "$backup"
mount.pagefs "$backup/.generations/2" "$m" -o "ro,branch=main,local=$T/ro,cache_dir=$T/cache" &&
    daemon_of[$m]=$(daemon_pid "$T"/ro.*) && adopt "${daemon_of[$m]}" || bail 'no reader'
cat /dev/zero >"$T/backup/filler" 2>"$T/.said"
says 'generation 1 would be removed \(1 MiB\).*generation 2 stays: it is being read' 'a dry run' \
    pagefs backup expire --dry-run --keep 0 "$backup"
outputs '... changes nothing' '[1,2,3,4]' numbers "$backup"
fails 2 'dry-run' '... which a backup refuses' pagefs backup create --dry-run "$v" "$backup"
json '[.expired[].number]' '[1,3]' 'expiry needs no room' \
    pagefs backup expire -j --keep 0 "$backup"
fails 1 'being read.*--force' 'nor is a reader removed' \
    pagefs backup expire --generation 2 "$backup"
outputs '... which reads on' tuesday cat "$m/day"
umount_vol "$m" && rm "$T/backup/filler"
tells 0 'generation 2 is removed.*generation 4 is removed' 'a backup says what it removes' \
    pagefs backup create "$v" "$backup"
outputs 'nothing stays of a deleted branch' 1 ls "$T/backup/branches"

# ---- a backup of a backup ------------------------------------------------------------------------

cp -a "$T/backup" "$T/before" && put saturday && pagefs backup create -q "$v" "$backup" ||
    bail 'no backup'
json '[.held, .expiry.expired[].number]' '[0,1]' 'a backup of a backup expires' \
    pagefs backup create -j --keep 0 "$backup" "file://$T/second"
find "$T/backup" -mindepth 1 -delete && cp -a "$T/before/." "$T/backup" && put sunday &&
    quietly pagefs backup create --ignore gone "$v" "$backup" || bail 'no rollback'
json .held 2 '... unless its source may have gone back' \
    pagefs backup create -j "$backup" "file://$T/second"
umount "$T/backup"

# ---- a backup whose generations have no stamps ---------------------------------------------------

# Version 0.5 wrote it with a retention of 90 days: four backups a day apart, then 62 an hour apart.
# Unpacking gives all objects the same date.
mkdir "$T/old" && tar -xzmf "$top/tests/unit/golden/backup_without_stamps.tar.gz" -C "$T/old" ||
    bail 'no archive'
old=file://$T/old/backup && all=$(numbers "$old")
json '[.expired[].number]' '[1]' 'an old generation is as old as the state after it' \
    pagefs backup expire --dry-run -j --keep 6d "$old"
json '[.generations, .damaged + .missing]' '[53,0]' 'all are verified' \
    pagefs backup verify -j "$old"
pagefs backup restore -q "$old" "$T/restored" || bail 'no restore'
for _ in 1 2; do pagefs backup create -q "$T/restored" "$old" || bail 'no backup'; done
outputs 'new backups keep them all' "${all%]},67,68]" numbers "$old"
outputs '... with their data' 1 pagefs cat -V "$old/.generations/1" main:orders
outputs '... and stamp them' 55 sh -c "ls '$T'/old/backup/.generations/*.time-* | wc -l"

# ---- buckets -------------------------------------------------------------------------------------

port=$(free_port)
python3 "$top/tests/tools/fakes3.py" "$port" >"$T/requests" 2>&1 &
adopt "$!"
wait_for 60 curl -s -o "$T/answer" "http://127.0.0.1:$port/" || bail 'no stand-in for S3'
unset "${!AWS_@}"
export AWS_EC2_METADATA_DISABLED=true HOME=$T AWS_ENDPOINT_URL=http://127.0.0.1:$port
export AWS_ACCESS_KEY_ID=good AWS_SECRET_ACCESS_KEY=secret

pagefs backup create -q "$v" s3://undeleting/b && put monday || bail 'no backup'
tells 0 "can't delete.*backup expire" 'keys need not delete' \
    pagefs backup create "$v" s3://undeleting/b
fails 1 AccessDenied '... except for an expiry' pagefs backup expire s3://undeleting/b
says 'generation 1 is removed' '... which others can run' \
    pagefs backup expire --keep 0 s3://plain/b

put tuesday && pagefs backup create -q --keep 30d "$v" s3://plain/b || bail 'no backup'
outputs 'generations in cold storage are listed' '[2,3]' numbers s3://tiered/b 'select(.cold)'
tells 1 'cold: .*Glacier' '... and fail a verification' pagefs backup verify s3://tiered/b
cp -a "$v" "$T/damaged" && flip "$(find "$T/damaged/branches/1/layers" -size +900k)" 500000
says 'repaired.*clean' '... but no repair that the journal can make' \
    pagefs check --repair --from s3://tiered/b "$T/damaged"
json .resent 1 'a backup sends a cold layer again' pagefs backup create -j "$v" s3://tiered/b
outputs '... so that it can be read' tuesday day_in s3://tiered/b
tells 0 "generations 2 to 2 weren't verified" 'others are named' pagefs backup verify s3://tiered/b

requests() { # of a backup, after two that have let it settle
    local before
    pagefs backup create -q "$v" s3://plain/b && pagefs backup create -q "$v" s3://plain/b &&
        before=$(wc -l <"$T/requests") && pagefs backup create -q "$v" s3://plain/b &&
        echo $(($(wc -l <"$T/requests") - before))
}
few=$(requests) && mount_vol "$v" "$m" || bail 'no backup'
for n in 1 2 3; do mkdir "$m/branches/b$n" && echo "$n" >"$m/branches/b$n/day"; done
umount_vol "$m"
outputs 'more branches and generations cost no more requests' "$few" requests
by_hand() { curl -fs -H 'Authorization: AWS4-HMAC-SHA256 Credential=good/0/us-east-1/s3/' "$@"; }
manifest=$(by_hand "$AWS_ENDPOINT_URL/plain?prefix=b/branches/1/man" | grep -o 'b/branches/1/[^<]*')
by_hand "$AWS_ENDPOINT_URL/plain/$manifest" | tr a b >"$T/manifest" &&
    by_hand -X PUT --data-binary "@$T/manifest" "$AWS_ENDPOINT_URL/plain/$manifest" &&
    pagefs backup create -q "$v" s3://plain/b || bail 'no damage'
outputs '... but a manifest that was overwritten is noticed' tuesday day_in s3://plain/b
done_testing
