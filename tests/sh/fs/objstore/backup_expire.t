#!/bin/bash
# tier: full
# sanitizers: address
# The options of `pagefs backup expire`. backup_life.t has full disks, readers and restricted keys.
. "$(dirname "$0")/../../lib.sh"
need jq
v=$T/v backup=file://$T/backup
numbers() { pagefs backup list -j "$backup" | jq -c '[.generations[].number]'; }
back_up() { quietly pagefs branch create "$1" -V "$v" && pagefs backup create -q "$v" "$backup"; }

mkdir "$T/backup" && mkvol "$v" || bail 'no volume'
for name in a b c d e; do back_up $name || bail 'no backup'; done

fails 2 'which backup' 'the store is needed' pagefs backup expire
fails 2 "isn't a place for backups" '... and a volume is refused' pagefs backup expire "$v"
fails 2 'either --keep or --generation' 'a rule and a number exclude each other' \
    pagefs backup expire "$backup" --keep 0 --generation 1
fails 1 'generation 9' 'an unknown generation' pagefs backup expire "$backup" --generation 9
json '.expired | length' 0 'young generations stay' pagefs backup expire "$backup" -j

says 'generation 2 would be removed' 'a dry run for one generation' \
    pagefs backup expire "$backup" --generation 2 --dry-run
json '[.expired[].number]' '[1,2,3,4]' '... and for a rule' \
    pagefs backup expire "$backup" --keep 0 -nj
ok '... which is not stored' pagefs backup expire "$backup"
outputs 'none of these has removed anything' '[1,2,3,4,5]' numbers

says 'generation 2 is removed.*freed' 'one generation is removed' \
    pagefs backup expire "$backup" --generation 2
json '[.expired[].number]' '[3]' '... with JSON' pagefs backup expire "$backup" --generation 3 -j
outputs '... and the others stay' '[1,4,5]' numbers

outputs 'a new rule, quietly' '' pagefs backup expire "$backup" --keep 0 -q
outputs '... leaves the current state' '[5]' numbers
back_up f || bail 'no backup'
outputs '... and applies to later backups' '[6]' numbers
ok 'the backup is intact' pagefs backup verify "$backup"
done_testing
