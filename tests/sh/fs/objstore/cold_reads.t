#!/bin/bash
# tier: full
# What an empty machine asks of a bucket that answers after 30 ms: few requests for scans, for many
# lookups and for a start, and few bytes for a single lookup or a small cache.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../remote.sh"
. "$(dirname "$0")/../../bucket.sh"
need_mounts
bucket_up
direct=$AWS_ENDPOINT_URL slow=$(free_port)
spawn "$PAGEFS_TEST_TOOLS/slowwire" 15000 "$slow:$((${direct##*:} - 1))"
relay=$!
wait_for 20 grep -q ready "$T/spawn.$relay.log" || bail 'no relay'
export AWS_ENDPOINT_URL=http://127.0.0.1:$slow
m=$T/m

# A file of 192 MiB that compresses to a half, in $T/want and in a volume; then three runs of
# updates to one page in eight.
update() { # SEED FILE…
    python3 - "$@" <<'END'
import os, random, sys
for name in sys.argv[2:]:
    dice, fd = random.Random(sys.argv[1]), os.open(name, os.O_RDWR | os.O_CREAT)
    for page in range(24576) if sys.argv[1] == "all" else dice.sample(range(24576), 3072):
        os.pwrite(fd, bytes(4096) + dice.randbytes(4096), page * 8192)
    os.fsync(fd)
END
}
mkvol "$T/source" && mount_vol "$T/source" "$m" -o branch=main || bail 'no volume'
mkdir "$m/small" && for i in {1..400}; do head -c 16K /dev/urandom >"$m/small/$i"; done
small=$(cat "$m"/small/* | cksum)
quietly pagefs gc -V "$m" # so the next one merges, into layers of the usual size
update all "$m/table" "$T/want"
quietly pagefs snapshot create -V "$m" before && quietly pagefs gc -V "$m" && umount_vol "$m"
s=s3://plain/cold
quietly pagefs backup create -V "$T/source" s3://plain/backup &&
    quietly pagefs backup restore s3://plain/backup $s || bail 'no volume in the bucket'
cp "$T/want" "$T/before"
for round in 1 2 3; do
    on writer "$m" -o branch=main || bail 'no mount'
    update $round "$m/table" "$T/want"
    umount_vol "$m"
done

# empty_machine [OPTIONS]: without a list of hot layers
empty_machine() {
    ! mountpoint -q "$m" || umount_vol "$m"
    rm -rf "$T"/{a,cache}
    curl -sS -X DELETE --aws-sigv4 aws:amz:us-east-1:s3 -u good:secret "$direct/plain/cold/hot"
    on a "$m" -o "branch=main,cache_size=1024${1:+,$1}" || bail 'no mount'
}
# within NAME REQUESTS MiB: since the mount
within() {
    local seen
    seen=$(home '"\(.fetches) \(.fetched_bytes / 1048576 | floor)"' | tr -d '"')
    diag "requests and MiB: $seen"
    ok "$1" test "${seen% *}" -le "$2" -a "${seen#* }" -le "$3"
}
# look_up FILE N: 8 threads read N pages each, and compare them with $T/want.
look_up() {
    python3 - "$T/want" "$@" <<'END'
import os, random, sys
from concurrent.futures import ThreadPoolExecutor
want, got = (os.open(name, os.O_RDONLY) for name in sys.argv[1:3])
os.posix_fadvise(got, 0, 0, os.POSIX_FADV_RANDOM)
pages = random.Random(1).choices(range(24576), k=8 * int(sys.argv[3]))
same = lambda page: os.pread(want, 8192, page * 8192) == os.pread(got, 8192, page * 8192)
sys.exit(not all(ThreadPoolExecutor(8).map(same, pages)))
END
}
is_quiet() {
    local before
    before=$(home .fetched_bytes) && sleep 0.5 && test "$(home .fetched_bytes)" = "$before"
}
# foresees FILE: a scan goes on into the oldest run's second layer while the store is silent.
foresees() {
    local reader status second
    second=$(sealed "$T/a/branches/1/manifest" | jq -r '.runs[0].layers[1].first')
    [[ $second = 50:* ]] || return
    second=$((16#${second##*:} / 128))
    cmp -n $((second - 6))M "$T/want" "$1" && wait_for 60 is_quiet && kill -STOP "$relay" || return
    cmp -n 12M -i $((second - 6))M "$T/want" "$1" &
    reader=$!
    wait_for 8 ended "$reader"
    status=$?
    kill -CONT "$relay"
    wait "$reader" && return "$status"
}

empty_machine nowarm
ok 'the volume has several runs' \
    test "$(json_of '.branches[0].store.runs' pagefs status "$m")" -ge 4
ok 'a single lookup' cmp -n 8192 -i 100M "$T/want" "$m/table"
within '... takes a few small requests' 20 10

empty_machine
wait_for 60 is_quiet
within 'a mount prefetches little' 30 34
before=$(home .fetches)
is "$(cat "$m"/small/* | cksum)" "$small" 'small files'
is "$(home .fetches)" "$before" '... came with the mount'

# The layers have 137 MiB, which are 2,200 chunks.
empty_machine nowarm
ok 'a scan has the next layer and the pages of all runs in advance' foresees "$m/table"
ok '... is right' cmp "$T/want" "$m/table"
within '... takes few requests, and fetches each byte once' 130 150
empty_machine nowarm,cache=direct
ok 'the same page by page' cmp "$T/want" <(dd if="$m/table" bs=8k status=none)
within '... too' 150 150
empty_machine nowarm
ok 'a scan of a past state' cmp "$T/before" "$m/.pagefs/snapshots/before/table"
within '... leaves the later runs alone' 80 110

empty_machine nowarm
ok 'many lookups' look_up "$m/table" 1000
within '... fetch whole regions' 700 180
empty_machine nowarm,cache_size=16
ok 'the same with a cache that is too small' look_up "$m/table" 200
within "... fetch little more than each one's chunk" 2400 260
umount_vol "$m"

rm -rf "$T"/{a,cache}
served_plain_up && ps_kill && rm -rf "$v" || bail 'no safekeepers'
v=$T/a ps_home=$s ps_extra=(-o "cache_dir=$T/cache,nowarm")
ps_start && elsewhere served "branch=main,cache=direct,cache_dir=$T/pages" || bail 'no served mount'
read_page() { dd if="$T/served/table" of=/dev/null bs=8k skip="$1" count=1 status=none; }
read_page 1000 && before=$(home .fetched_bytes) && read_page 9000
ok 'a lookup through a pageserver fetches only its chunks' \
    test $(($(home .fetched_bytes) - before)) -le $((4 << 16))
ok 'a scan through an empty pageserver is foreseen' foresees "$T/served/table"
ok '... is right' cmp "$T/want" "$T/served/table"
within '... takes few requests, too' 150 150
umount_vol "$T/served"
done_testing
