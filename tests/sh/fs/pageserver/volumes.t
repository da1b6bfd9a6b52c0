#!/bin/bash
# tier: full
# sanitizers: yes
# Volumes by name: `pagefs volume`, pagefs://HOSTS/NAME, and what a certificate for one of them
# shows. In a network of its own, if it can have one, as dev_cluster.t explains.
if test -z "${PAGEFS_NETWORK-}" && unshare -n ip link set lo up 2>/dev/null; then
    # shellcheck disable=SC2016 # for the inner shell
    PAGEFS_NETWORK=yes exec unshare -n sh -c 'ip link set lo up && exec bash "$0"' "$0"
fi
. "$(dirname "$0")/../../lib.sh"
need_mounts
need jq
cd "$T" || exit
at_end+=("pagefs dev-cluster stop '$T/c' >/dev/null 2>&1")

fails 1 "isn't a name for a volume" 'dev-cluster checks names first' \
    pagefs dev-cluster start c --volumes shop,../x
says 'mount.pagefs pagefs://[^ ]*/shop ' 'a cluster with many volumes' \
    pagefs dev-cluster start c --pageservers 2 --volumes shop,blog
test "$code" = 0 || bail 'nothing to test'
eval "$(grep '^ *export ' <<<"$out")"
hosts=$PAGEFS_VOLUME prefix=$T/c/volumes certs=$T/c/certs
cluster=$(pagefs dev-cluster status c --json)
mapfile -t servers < <(jq -r '.pageservers[].address' <<<"$cluster")

# mount_as CERTIFICATE URL NAME [OPTIONS]
mount_as() {
    local id
    mkdir -p "$3"
    mount.pagefs "$2" "$T/$3" -o "ca=$certs/ca.pem,cert=$certs/$1.pem,key=$certs/$1.key" \
        -o "local=$T/$3.state,log=$T/$3.log,${4-branch=main}" </dev/null || return
    id=$(sed -n 's/^pid=//p' "$T/$3".state.ro-*/lock | tail -n1)
    daemon_of["$T/$3"]=$id
    adopt "$id"
}
as() { PAGEFS_CERT=$certs/$1.pem PAGEFS_KEY=$certs/$1.key PAGEFS_DIRECT=1 "${@:2}"; }
names() { pagefs volume list -H "$@" | cut -f1,3 | xargs; }
uuid_of() { pagefs volume list -H | awk -v name="$1" '$1 == name { print $2 }'; }
field_of() { pagefs cluster status -j | jq -cr ".volumes[] | select(.name == \"$1\") | $2"; }

# ---- creating and listing ------------------------------------------------------------------------

for i in 0 1 2 3; do
    pagefs volume create "pagefs://${servers[i % 2]}/wiki" --json >"made.$i" &
    makers+=($!)
done
wait "${makers[@]}"
is "$(jq -r .uuid made.* | uniq -c | xargs)" "4 $(uuid_of wiki)" 'four at once make one volume'
says 'exists already' 'creating can be repeated' pagefs volume create wiki
fails 1 'has pages of 8192' '... but not with another page size' pagefs volume create wiki -p 4k
fails 1 "isn't a name for a volume" 'a bad name' pagefs volume create ../up
fails 2 'name is missing' 'a URL without a name' pagefs volume create "$hosts/"
is "$(names)" 'blog live shop live wiki live' 'the list'
json '[.volumes[].state]' '["closed","closed","closed"]' 'none of this has opened a volume' \
    pagefs cluster status --json
json '[([.pageservers[].n_volumes] | add), [.safekeepers[].state]]' \
    '[3,["there","there","there"]]' '... nor has the status' pagefs cluster status --json

mkdir "$prefix/old" "$prefix/older"
mkvol "file://$prefix/old" && mkvol "file://$prefix/older"
says '^main' 'a volume that init has made is served' pagefs branch list -H -V "$hosts/old"
like "$(names --scan)" 'older live' '... and a scan finds the others'

# ---- names in URLs -------------------------------------------------------------------------------

fails 1 "serves many volumes: name one, as in ${hosts//+/.}/NAME" \
    'a command without a name' pagefs branch list
fails 1 'serves many volumes' 'a mount without a name' mount_as volumes "$hosts" m
tells 32 "there is no volume 'nope'" 'an unknown volume' mount_as volumes "$hosts/nope" m

owner=$(field_of shop .pageserver) other=${servers[0]}
test "$other" != "$owner" || other=${servers[1]}
ok 'a mount by way of the other pageserver' mount_as volumes "pagefs://$other/shop" m ||
    bail 'no mount'
echo first >m/file && sync m/file
json .mountpoint "$T/m" 'other spellings of the URL find the mount' \
    pagefs status --json -V "pagefs://$owner,$other/shop/"
is "$(field_of shop '[.state, .pageserver, .writers[].branch]')" "[\"open\",\"$owner\",\"main\"]" \
    'the status shows its owner and its writer'
says "shop +open +$owner +main@127.*pageserver $other +[0-9]+ volumes?, " '... also to people' \
    pagefs cluster status
says '^BRANCH.*has the volume' 'that of one volume is as ever' \
    pagefs cluster status -V "$hosts/shop"
like "$(cd m && unset PAGEFS_VOLUME && names)" 'wiki live' 'in a mount, its pageservers are meant'
says '^main' 'a name is one at the pageservers in PAGEFS_VOLUME' pagefs branch list -H -V wiki
says '^main' 'a uuid needs no dashes' pagefs branch list -H -V "$hosts/$(uuid_of shop | tr -d -)"

# ---- a certificate for one volume ----------------------------------------------------------------

says "of $(uuid_of blog)" 'a certificate for a name' pagefs cert volume "$certs" blog blog
says "of $(uuid_of shop)" '... or a URL' pagefs cert volume "$certs" shop "$hosts/shop" -r reader
fails 1 'no volume' '... which must exist' pagefs cert volume "$certs" none "$hosts/nope"
is "$(as blog names --deleted)" 'blog live' 'it lists only its volume'
says '^main' '... which it can use' as blog pagefs branch list -H -V "$hosts/blog"
run as blog pagefs branch list -V "$hosts/nope"
unknown="$code ${err//nope/shop}"
run as blog pagefs branch list -V "$hosts/shop"
is "$code $err" "$unknown" "another's name looks like an unknown one"
none=11111111-2222-3333-4444-555555555555 shop=$(uuid_of shop)
run as blog pagefs branch list -V "$hosts/$none"
unknown="$code ${err//$none/$shop}"
run as blog pagefs branch list -V "$hosts/$shop"
is "$code $err" "$unknown" '... and so does its uuid'
json '[[.volumes[].name], ([.pageservers[].n_volumes] | add)]' '[["blog"],1]' \
    'the status has only its volume' as blog pagefs cluster status --json
for command in 'cluster status' "status -V $hosts/blog" "safekeeper list -V $hosts/blog"; do
    # shellcheck disable=SC2086 # several words
    run as blog pagefs $command --json
    unlike "$code $out" "^[^0]|shop|$shop" "${command%% -V*} shows nothing of another"
done
for command in 'create new' 'create shop' 'delete blog' 'delete shop' 'undelete nope'; do
    # shellcheck disable=SC2086 # two words
    fails 1 'role owner for all volumes' "it may not $command" as blog pagefs volume $command
done
fails 1 'role owner for all volumes' '... nor look below the prefix by a backup' \
    as blog pagefs backup create "$hosts/blog" "file://$prefix/shop"

# ---- deleting ------------------------------------------------------------------------------------

fails 1 'mounted writable at 127.*--force' 'a volume in use stays' pagefs volume delete shop
echo second >m/file && ok '... and is undisturbed' sync m/file
ok 'a reader' mount_as shop "$hosts/shop" r ro,branch=main
says 'Fenced the writer.*volume undelete shop' 'by force it goes' \
    pagefs volume delete "pagefs://$other/shop" --force
fails 1 'Input/output error|Stale file handle' '... its writer commits no more' \
    dd if=/dev/zero of=m/file count=1 conv=fsync,notrunc
for server in "${servers[@]}"; do
    fails 1 'was deleted; .pagefs volume undelete shop' '... no pageserver serves it' \
        as volumes pagefs branch list -V "pagefs://$server/shop"
    fails 1 'was deleted' '... nor by its uuid' pagefs branch list -V "pagefs://$server/$shop"
done
umount_vol "$T/m"
completes shop volume undelete s
unlike "$(names)" shop "... and it isn't listed"
json '.volumes[] | select(.name == "shop") | (.purge_ns - .deleted_ns) / 1e9 | round' 604800 \
    'it stays for its retention' pagefs volume list --deleted --json

json .created true 'its name is free' pagefs volume create shop --json
ok 'the old mount notices' wait_for 60 grep -q 'the volume is gone' r.log
json '.uuid != "'"$shop"'"' true "... and isn't taken for the new volume" \
    pagefs status --json -V "$hosts/shop"
umount_vol "$T/r"
fails 1 'another volume has the name' 'the old one waits for its name' \
    pagefs volume undelete "$shop"
says 'All its data is removed' 'the new one is purged' pagefs volume delete shop --purge
says 'is back' 'undelete' pagefs volume undelete shop
ok '... it is mounted' mount_as volumes "$hosts/shop" m branch=main,supervise
is "$(<m/file)" second '... with all that was acknowledged'
ok 'a restart' pagefs restart m
is "$(<m/file)" second '... goes on'

# ---- purging -------------------------------------------------------------------------------------

ok 'a short retention' pagefs settings -V "$hosts/shop" keep_ns=1s
quietly pagefs umount m # umount_vol would wait for the process from before the restart
left() { compgen -G "c/[1-3]/data/*/$shop*" || compgen -G "c/pageserver*/volume/$shop*"; }
is_purged() { [[ $(names --deleted) != *shop* ]] && ! left; }
ok 'the safekeepers have its journals' left
pagefs branch list -V "$hosts/shop" >/dev/null
cp -r c/pageserver*/volume/"$shop" stale # what a pageserver leaves if it is killed
end_process TERM "$(jq '.safekeepers[2].pid' <<<"$cluster")"
ok 'it is deleted' pagefs volume delete shop
cp -r stale "c/pageserver/volume/$shop"
tells_why() { pagefs cluster status | grep "problem.*shop isn't purged yet: safekeeper"; }
ok '... its purge waits for a safekeeper' wait_for 60 tells_why
fails 1 'being purged' "... and can't be undone" pagefs volume undelete shop
quietly pagefs dev-cluster start c
ok '... and goes on, until its journals and local files are gone' wait_for 60 is_purged
is "$(ls "$prefix/shop")" purged '... and its objects'
fails 1 'no volume' '... for good' pagefs volume undelete shop

pagefs volume create moved >/dev/null && pagefs branch list -V "$hosts/moved" >/dev/null
moved=$(uuid_of moved)
pagefs volume delete moved >/dev/null && cp -a "$prefix/moved" copy
ok "a copy of a deleted volume's files is mounted" mount_as volumes "file://$T/copy" m2 takeover
fails 1 "volume delete $moved --purge" '... a deleted volume is purged only by its uuid' \
    pagefs volume delete moved --purge
json .state purged '... which the copy does not hold up' \
    pagefs volume delete "$moved" --purge --json
ok '... since it has journals of its own' \
    dd if=/dev/zero of=m2/branches/main/file count=1 conv=fsync
umount_vol "$T/m2"

# ---- a pageserver dies ---------------------------------------------------------------------------

owner=$(field_of blog .pageserver)
ok 'a mount that names only the owner' mount_as blog "pagefs://$owner/blog" m
echo before >m/file && sync m/file
end_process KILL "$(jq ".pageservers[] | select(.address == \"$owner\") | .pid" <<<"$cluster")"
ok '... goes on without it' pagefs snapshot create after -V m
says "pageserver $owner +AWAY" 'the status shows that' pagefs cluster status
umount_vol "$T/m"
tells 0 "$owner didn't answer" 'deleting works, too' pagefs volume delete blog
done_testing
