#!/bin/bash
# A follower that has stopped doesn't pass its old data off as the present.
# tier: full
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../follow.sh"

production 'max_slot_wal_keep_size = 1GB'
mkdir "$T/backup"
back_up() { pagefs backup create "file://$T/backup" "$@"; }
quietly follow "postgresql://app:$secret@127.0.0.1:$port/postgres" && catches_up &&
    quietly pagefs branch create dev || bail 'no follower'
ok 'a backup while it follows' back_up

quietly pagefs follow --pause "$m" && sql "$port" 'insert into item (price) values (11)'
tells 4 'current only as of.*--ignore stale' 'a backup after it has stopped is incomplete' back_up
ok '... unless that is accepted' back_up --ignore stale

stale='current only as of.*name it: main@2'
fails 1 "$stale" 'a branch of its head is refused' pagefs branch create late
reached=${err##* }
fails 1 "$stale" '... and a reset to it' pagefs branch reset dev
fails 1 "$stale" '... and a snapshot' pagefs snapshot create late --of main
fails 1 'temporarily unavailable' '... and mkdir' mkdir "$m/.pagefs/branches/late"
fails 125 "$stale" '... and a query' at main 'select count(*) from item'
fails 125 "$stale" '... and a rehearsal' pagefs rehearse -- true
fails 1 "$stale" '... and an export' pagefs export main "$T/plain/exported"
fails 1 "$stale" '... and a comparison' pagefs pg diff dev main
outputs 'the point that it has reached can be named' 10 at "$reached" 'select count(*) from item'

quietly follow && catches_up
outputs 'its head is current again' 11 at main 'select count(*) from item'

quietly pagefs backup restore --original "file://$T/backup" "$T/restored" &&
    mount_vol "$T/restored" "$T/r" && quietly pagefs branch create -V "$T/r" live ||
    bail 'no restore'
new=$(free_port)
quietly pagefs pg start -V "$T/r" live --original -p "$new"
outputs "a branch of a follower's backup can become the original" 11 \
    sql "$new" 'insert into item (price) values (12); select count(*) from item'
quietly pagefs pg stop -V "$T/r" live && umount_vol "$T/r"

quietly pagefs unfollow "$m" && quietly pagefs umount "$m"
pg_stop "$prod"
done_testing
