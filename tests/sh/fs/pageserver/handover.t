#!/bin/bash
# tier: full
# sanitizers: yes
# A pageserver that is stopped hands its volume over before it uploads. Without a successor, it
# uploads everything, or fails.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
bucket_up
several_up a b || bail 'no safekeepers'
store=s3://plain/served
quietly mkfs.pagefs "$store"

# The first one would need a minute and a half for the table.
ps_extra=(-o "store_max_send=1M,cache_dir=$T/cache")
several_start a && wait_for 60 serves a 0
ps_extra=(-o "store_timeout=4s,journal_upload_interval=1h,cache_dir=$T/cache")
several_start b && wait_for 60 stands_by b 0
elsewhere m branch=main || bail 'no mount'
noise "$T/m/table" 90
sum=$(cksum <"$T/m/table")
began=${EPOCHREALTIME/./}
kill "${pid[a]}"
ok 'the standby has the volume long before the upload could end' wait_for 25 serves b 0
diag "after $(((${EPOCHREALTIME/./} - began) / 1000)) ms"
ok '... the stopped one ends' wait_for 25 ended "${pid[a]}"
ok '... with success' wait "${pid[a]}"
not_ok '... and logs no error' grep level=error "$T/a.log"

commit "$T/m/orders" paid
ok 'a served mount can wait for the bucket, too' pagefs sync "$T/m"
ok '... from which a restore' pagefs backup restore "$store" "$T/restored"
outputs '... has the commit' paid pagefs cat -V "$T/restored" main:orders
is "$(pagefs cat -V "$T/restored" main:table | cksum)" "$sum" '... and the table'
umount_vol "$T/m"

echo '503 1 PUT' >"$T/harm"
kill "${pid[b]}"
wait "${pid[b]}"
is $? 1 'without a successor or a store, a stop fails'
rm "$T/harm"
several_start b && wait_for 60 serves b 1
kill "${pid[b]}"
ok '... with a store, it succeeds' wait "${pid[b]}"
json '[.home.settled, .home.writer]' '[true,null]' '... and leaves the volume free' \
    pagefs status -j "$T/b"
done_testing
