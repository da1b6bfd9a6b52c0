#!/bin/bash
# tier: full
# sanitizers: address
# The backups and restores of backups.md and disasters.md, on an installation with a past.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../examples.sh"
need_mounts
need jq python3

bucket=$T/bucket at=127.0.0.1:$(free_port)
mkdir -p "$bucket"/{volumes,backup,earlier,restored}
certificates && quietly pagefs cert pageserver "$certs" ps '*' 127.0.0.1 &&
    sk_make 1 "127.0.0.1:$(free_port)" && sk_start 1 --reserve 64M --trim || bail 'no safekeeper'
certificate=ca=$certs/ca.pem,cert=$certs/writer.pem,key=$certs/writer.key
export PAGEFS_VOLUME=pagefs://$at PAGEFS_DIRECT=1
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key

serve() { # PREFIX [SECONDS BETWEEN UPLOADS]: always on the same disk
    spawn pagefs-pageserver --volumes "file://$bucket/$1" --listen "$at" \
        -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key,local=$T/ps" \
        -o "cache_dir=$T/ps.cache,cache_size=512,flush_journal=8,journal_upload_interval=${2-5}"
    server=$!
    wait_for 60 pagefs volume list
}
guide() { # PAGE BLOCK
    examples "docs/guides/$1.md" "$2" |
        sed "s,s3://bucket,file://$bucket,g; s,--local [^ ]*,--local $T/ps," | bash -e
}
attach() { ps_address=$at/$1 elsewhere m branch=main,nodiskcache; }
commit() { echo "$1" >"$T/m/note" && sync "$T/m/note"; }
note_of() { pagefs cat -V "$PAGEFS_VOLUME/$1" main:note; }
put() { attach "$1" && commit "$2" && umount_vol "$T/m" && quietly note_of "$1"; }
stored() { pagefs cat -V "file://$bucket/$1" main:note; }
# A pageserver that ends uploads everything.
back_up() { end_process TERM "$server" && quietly guide backups 1 && serve volumes; }
volume() { quietly pagefs volume "$@"; }
states() { sed 1d "$bucket/$1/.registry/volumes" | jq -r '.volumes[] | .name, .state' | xargs; }

serve volumes && volume create shop && volume create blog && volume create idle &&
    put shop trial && put blog post && put idle quiet && back_up || bail 'no first backup'
volume delete shop && volume create shop && put shop real && back_up || bail 'no second backup'
shop=$(cd "$bucket/volumes" && echo shop.*)
quietly pagefs branch restore main --to main --discard -V "$PAGEFS_VOLUME/shop" &&
    put shop monday && volume delete --purge blog && back_up || bail 'no third backup'

says ': clean' 'a served volume that was restored is checked' pagefs check "$PAGEFS_VOLUME/shop"
json '[.volumes[].clean]' '[true,true,true]' 'a prefix, too' pagefs check -j "file://$bucket/backup"
json '[.volumes[].damaged]' '[0,0,0]' '... and its objects' \
    pagefs backup verify -j "file://$bucket/backup"
says '1 .*blog, idle, shop.*3 .*current.*  idle, shop' 'generations are listed' guide backups 2
ok '... and outlast a backup of one volume' \
    pagefs backup create --keep 0 "file://$bucket/volumes/idle" "file://$bucket/backup/idle"
says 'Restored .*blog,' 'an earlier one is restored' guide backups 3
outputs '... with its list' 'blog live idle live shop deleted shop live' states earlier
outputs '... a volume that was purged since' post stored earlier/blog
outputs '... and the data of its time' real stored "earlier/$shop"
cp "$bucket/volumes/.registry/volumes" "$T/list"
fails 1 'swapped' 'swapped operands' \
    pagefs backup create "file://$bucket/backup" "file://$bucket/volumes"
ok '... leave the list alone' cmp "$T/list" "$bucket/volumes/.registry/volumes"

# ---- a volume that has stayed closed since an upgrade --------------------------------------------

root=$bucket/volumes/idle/root
end_process TERM "$server"
{ head -n1 "$root" && tail -n+2 "$root" | jq 'del(.place)'; } >"$T/root" &&
    "${PAGEFS_TEST_TOOLS:?}/reseal" sealed "$T/root" && cp "$T/root" "$root" && serve volumes ||
    bail 'no older root'
ok 'a pageserver records the place of a closed volume' wait_for 60 grep -q '"place"' "$root"
mkdir "$bucket/drill" && cp -a "$bucket/volumes/idle/." "$bucket/drill"
says 'new root' '... so that a drill is known to be one' guide disasters 1

# ---- the bucket is lost, and the safekeeper has trimmed ------------------------------------------

firsts() { sk_report 1 | jq -c '[.volumes[].branches[] | select(.branch == 2).first]'; }
is_trimmed() { test "$(firsts)" != "$first"; }
head -c 40M /dev/urandom >"$T/big"
attach shop && first=$(firsts) && cp "$T/big" "$T/m" && commit tuesday &&
    wait_for 120 is_trimmed || bail 'nothing is trimmed'
umount_vol "$T/m" && end_process KILL "$server" && rm -r "$bucket/volumes"
says 'Restored .*idle,' 'the backup is restored' guide disasters 5
outputs '... with its list' 'idle live shop deleted shop live' states restored
tells 4 'LOST.*has all up to.*safekeepers have journal.*--local' 'recover says what each copy has' \
    pagefs recover --move "file://$bucket/restored/$shop"
tells 0 "new root.*$T/ps/.* has a list of layers" "... and uses the pageserver's disk" \
    guide disasters 6
serve restored && attach shop || bail 'no pageserver'
outputs '... which then serves all commits' tuesday note_of shop
ok '... with their data' cmp "$T/big" "$T/m/big"
ok '... and takes more' commit wednesday
umount_vol "$T/m"

volume create blog && put blog anew && end_process TERM "$server" || bail 'no volume'
json '[.generation, .held]' '[4,0]' 'backups continue in the same place' \
    pagefs backup create -j "file://$bucket/restored" "file://$bucket/backup"
outputs '... beside a purged namesake' post stored backup/blog

# ---- a damaged block -----------------------------------------------------------------------------

lost_pages() {
    python3 - "$T/m/big" <<'PYTHON'
import os, sys
fd, lost = os.open(sys.argv[1], os.O_RDONLY), 0
for at in range(0, os.fstat(fd).st_size, 8192):
    try:
        os.pread(fd, 8192, at)
    except OSError:
        lost += 1
print(lost)
PYTHON
}
layer=$(cd "$bucket/backup" && find "$shop" -name '*.delta' -size +4M | head -n1)
flip "$bucket/restored/$layer" 2000000 && rm -r "$T/ps" "$T/ps.cache" && serve restored &&
    attach shop || bail 'no damage'
says '^[1-4]$' 'a served mount loses only the pages of a damaged block' lost_pages
ok '... until it is repaired, while in use' \
    pagefs recover --verify --from "file://$bucket/backup/$shop" "file://$bucket/restored/$shop"
ok '... to the byte' cmp "$T/big" "$T/m/big"
umount_vol "$T/m" && end_process TERM "$server"

# ---- a rollback, and only a mount has the last commit --------------------------------------------

cp -a "$bucket/restored" "$bucket/moved"
serve restored && put idle loud && end_process TERM "$server" &&
    pagefs backup create -q "file://$bucket/restored" "file://$bucket/backup" || bail 'no backup'
serve restored 3600 && attach idle && commit last && end_process KILL "$server" ||
    bail 'no commit'
end_process KILL "$(served_pid m)" && umount_vol "$T/m" && sk_kill 1 && rm -r "${sk_dir[1]}/data"
prints 4 'new root' "a mount's disk outlives the safekeeper's" pagefs recover --takeover \
    --accept-loss --safekeepers-lost --local "$T/m.state" "file://$bucket/restored/idle"
outputs '... with the last commit' last stored restored/idle

rm -r "$bucket/restored" && mv "$bucket/moved" "$bucket/restored"
fails 1 'volume idle: .*is newer than' 'a prefix that was rolled back' \
    pagefs backup create "file://$bucket/restored" "file://$bucket/backup"
outputs '... does not replace its backup' loud stored backup/idle
json .held 5 '... unless it is forced' \
    pagefs backup create -j --force --keep 0 "file://$bucket/restored" "file://$bucket/backup"
ok 'a held generation is removed' pagefs backup expire --generation 5 "file://$bucket/backup"
json '[.generations[].number]' '[6]' '... and the others have expired' \
    pagefs backup list -j "file://$bucket/backup"
quietly pagefs backup create "file://$bucket/restored" "file://$bucket/backup"
json '[.generations[].number]' '[6,7]' 'the one that was just replaced stays' \
    pagefs backup list -j "file://$bucket/backup"

# ---- expiry, for each volume by itself -----------------------------------------------------------

backup=file://$bucket/backup && mkdir "$bucket/second"
for _ in 1 2 3; do pagefs backup create -q --keep 30d "file://$bucket/restored" "$backup"; done
pagefs backup create -q --keep 0 "$backup" "file://$bucket/second" || bail 'no second backup'
json '[.expired[].number, (.volumes[-1].expired | length)]' '[6,7,8,3]' \
    'a dry run knows what the prefix will no longer need' \
    pagefs backup expire --dry-run -j --keep 0 "$backup"
ok 'an expiry by the rule' guide backups 4
flip "$bucket/backup/idle/root" 60
json '[.expiry.expired[].number, (.volumes[] | select(.failed).name)]' '[6,7,8,9,"idle"]' \
    'a volume that fails holds up no other' \
    pagefs backup create -j --keep 0 "file://$bucket/restored" "$backup"
says 'volume blog: generation [0-9]+ is removed' '... nor in an expiry' guide backups 5
flip "$bucket/backup/idle/root" 60
serve restored && volume delete --purge blog && end_process TERM "$server" &&
    pagefs backup create -q "file://$bucket/restored" "$backup" || bail 'no purge'
json .held 0 'the backup of a backup follows a purge' \
    pagefs backup create -j "$backup" "file://$bucket/second"
done_testing
