#!/bin/bash
# tier: full
# A backup of production isn't replaced from staging, where the source has the same URL.
. "$(dirname "$0")/../../stored.sh"
. "$(dirname "$0")/../../clouds.sh"
need_two_places
cd "$T" || exit
unpack_buckets

# These stored prefixes are served again, at the addresses that they had.
for prefix in prefix same; do at production serve_prefix "s3://plain/$prefix" shop; done

url=az://data/shop backup=file://$T/backups/volume
at staging pagefs backup restore -q "$backup" $url || bail 'no staging'
fails 1 'copy of its source' "a restored copy doesn't replace a backup by version 0.6" \
    at staging pagefs backup create --keep 0 $url "$backup"
quietly at staging pagefs branch create -V $url test || bail 'no branch'
fails 1 'copy of its source' '... nor after a change' at staging pagefs backup create $url "$backup"
json .held 0 '... and that backup continues' at production pagefs backup create -j $url "$backup"
fails 1 'at .*/production, not at .*/staging' "staging's copy doesn't replace it" \
    at staging pagefs backup create --keep 0 $url "$backup"
json .held 0 '... and production goes on' at production pagefs backup create -j $url "$backup"
ok 'a source that has moved needs --force' at staging pagefs backup create --force $url "$backup"
ok '... once' at staging pagefs backup create $url "$backup"

url=s3://plain/prefix backup=file://$T/backups/prefix
at staging serve_prefix $url test
fails 1 'has none of its volumes' "staging's prefix doesn't replace an old backup" \
    at staging pagefs backup create --keep 0 $url "$backup"
json '[.generation, .held]' '[2,0]' '... which continues' \
    at production pagefs backup create -j $url "$backup"
fails 1 ":$s3_port, not at" '... nor a new one' \
    at staging pagefs backup create --keep 0 $url "$backup"
host=localhost ok "the endpoint's spelling doesn't matter" \
    at production pagefs backup create $url "$backup"
json '[.generations[].names[]] | unique' '["shop"]' '... and it has only production' \
    pagefs backup list -j "$backup"
ok 'a prefix, too, may be forced' at staging pagefs backup create --force $url "$backup"

url=s3://plain/same backup=file://$T/backups/same
at staging pagefs backup restore -q "$backup" $url || bail 'no copy of the prefix'
fails 1 'copy of its source' "a copy of the same volumes doesn't replace an old backup" \
    at staging pagefs backup create --keep 0 $url "$backup"
json '[.generation, .held]' '[2,0]' '... which continues' \
    at production pagefs backup create -j $url "$backup"

mkvol "$T/v" || bail 'no volume'
for name in production staging production; do
    at $name pagefs backup create -q v az://data/copy
done
json '[.clones[].sequence]' '[1,2]' 'backups to two accounts are both listed' \
    pagefs backup list -j -V v
says 'az://data/copy .*/staging' '... with their endpoints' pagefs backup list -V v
done_testing
