#!/bin/bash
# tier: full
# sanitizers: yes
# A journal belongs to one place: a copy of a volume's objects never changes the original's
# journals, and a volume that moves, or loses its safekeepers, keeps all that can be had of them.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
need_mounts
need jq python3
certificates || bail 'no certificates'
for i in 1 2 3; do
    sk_make "$i" "127.0.0.1:$(free_port)" && sk_start "$i" --reserve 64M --trim ||
        bail 'no safekeeper'
done
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
three=,$(sk_option)

# on STORE [,OPTION…]: mounts file://$T/STORE on $T/STORE.m, as a new machine that uploads journal
# only when it ends.
on() {
    local m=$T/$1.m state
    mkdir -p "$m" && state=$(mktemp -d "$T/state.XXXX") || return
    mount.pagefs "file://$T/$1" "$m" </dev/null -o "local=$state/v,log=$T/$1.log" \
        -o "cache_dir=$T/cache,cache_size=64,journal_upload_interval=3600${2-}" || return
    daemon_of[$m]=$(daemon_pid "$state/v")
    adopt "${daemon_of[$m]}"
}
off() { umount_vol "$T/$1.m"; }
crash() { end_process KILL "${daemon_of[$T/$1.m]}" && off "$1"; }
put() { # STORE TEXT [BRANCH]
    local dir=$T/$1.m/branches/${3-main}
    echo "$2" >"$dir/file" && sync "$dir/file" "$dir"
}
has() { outputs "$3" "$2" cat "$T/$1.m/branches/${4-main}/file"; } # STORE TEXT NAME [BRANCH]
copy() { cp -a "$T/$1" "$T/$2"; }
copy_in_use() {
    hang "${daemon_of[$T/$1.m]}" "$T/$1" && copy "$@"
    kill -CONT "${daemon_of[$T/$1.m]}"
}
recover() { pagefs recover "file://$T/$1" "${@:2}"; }
# The terms of the journals that the volume began with: nobody has been elected if they stay.
terms() {
    sk_report 1 | jq -c --arg uuid "$uuid" \
        '[.volumes[] | select(.uuid == $uuid).branches[] | [.branch, .term]] | sort'
}
rewound() { # STORE: how many of its branches are marked so
    tail -n+2 "$T/$1/refs-$(tail -n+2 "$T/$1/root" | jq -r .refs)" |
        jq '[.branches[] | select(.rewound)] | length'
}
has_safekeepers() { json '.safekeepers | length' 3 "$2" pagefs safekeeper list -j -V "$T/$1.m"; }

mkdir "$T/v" && quietly pagefs init "file://$T/v" && on v "$three" && put v one || bail 'no volume'
uuid=$(pagefs status -j "$T/v.m" | jq -r .uuid)

# ---- copies --------------------------------------------------------------------------------------

copy_in_use v used
before=$(terms)
like "$before" '^\[\[0,[1-9]' 'the journals of a new volume have its uuid'
fails 32 'was in use.*--copy.*--move' 'a copy of a volume in use is refused' on used ,takeover
fails 1 'has the objects of the volume at.*--copy' '... also by recover' \
    recover used --takeover --ignore loss
prints 4 'nothing shows that this is a copy' '... which takes no original for a copy' \
    recover v --copy --takeover
says 'it has a new root' '... until it is told' recover used --copy
on used "$three" && put used drill && off used || bail 'no mount'
outputs '... then it is written to without an election in the original' "$before" terms
ok '... which goes on' put v two
off v

copy v closed && mkdir "$T/clone" && quietly pagefs backup create "file://$T/v" "file://$T/clone" &&
    quietly pagefs backup restore "file://$T/v" "$T/directory" || bail 'no copies'
outputs 'a clone has gone back in time' 1 rewound clone
before=$(terms)
for name in closed clone; do
    ok "$name: a copy of a closed volume is mounted" on "$name" "$three,takeover"
    has "$name" two '... with all that it had'
    put "$name" drill && off "$name"
done
fails 1 'has no safekeepers' 'a directory that is made from it has no safekeepers' \
    pagefs safekeeper list -V "$T/directory"
outputs 'none of them has had an election in the original' "$before" terms

mv "$T/v" "$T/aside" && copy aside v && on v && put v drill && off v || bail 'no mount'
if test "$(stat -c %W "$T/v")" != 0; then
    outputs '... nor has a copy under the same path' "$before" terms
    rm -r "$T/v" && mv "$T/aside" "$T/v"
else
    skip 'a copy under the same path' 'this filesystem has no times of creation'
    on v && put v two && off v
fi
copy v stale && on v || bail 'no mount'
has v two 'the original has nothing of them'
put v three
fails 32 'is in use at' 'a copy is refused while the original is in use' on stale

# ---- moves ---------------------------------------------------------------------------------------

mkdir "$T/v.m/branches/late" && put v unpublished late && crash v || bail 'no branch'
on stale || bail 'no mount'
has stale three 'afterwards it gets what only the safekeepers have'
has stale unpublished '... also of a new branch' late
has_safekeepers stale '... and keeps safekeepers'
off stale

on v ,takeover && copy_in_use v new || bail 'no mount'
head -c 20000000 /dev/urandom >"$T/much"
cp "$T/much" "$T/v.m/branches/main/much" && put v four || bail 'no commit'
run env PAGEFS_FAILPOINT=recover-root pagefs recover --move "file://$T/new"
is "$code" 137 'a move is interrupted'
fails 1 'Input/output error|Stale file handle|Read-only' '... after it has fenced the original' \
    put v lost
off v
fails 32 'has sealed this journal' '... for good' on v ,takeover
says 'it has a new root' '... and is repeated' recover new --move
says 'nothing is wrong' '... once more' recover new --move
outputs '... and nothing has gone back' 0 rewound new
on new "$three" || bail 'no mount'
has new four '... with the last commit'
ok '... and more than a segment before it' cmp "$T/much" "$T/new.m/branches/main/much"

put new five && crash new && mv "$T/new" "$T/renamed"
says 'nothing is wrong' 'a place is renamed' recover renamed --same-place
on renamed ,takeover || bail 'no mount'
has renamed five '... and keeps its journals'

# ---- older objects under the same name -----------------------------------------------------------

# They keep the directory, and so look like a bucket on another machine, or one that is rolled back.
refill() { find "$T/$1" -mindepth 1 -delete && cp -a "$T/$2/." "$T/$1"; } # STORE FROM
knows_of() { sk_report 1 | jq -e --argjson n "$1" 'any(.volumes[]; .root > $n)'; } # SEQUENCE
off renamed && copy renamed earlier && on renamed &&
    wait_for 60 knows_of "$(tail -n+2 "$T/earlier/root" | jq .sequence)" && put renamed later &&
    off renamed && copy renamed later && refill renamed earlier || bail 'no older objects'
fails 32 'is behind.*--copy.*--move' 'a root that is behind is refused' on renamed ,takeover
fails 1 'is behind' '... also by recover' recover renamed --takeover --ignore loss
for i in 1 2 3; do sk_stop "$i" && sk_start "$i" --reserve 64M --trim || bail 'no restart'; done
fails 32 'is behind' '... also after all safekeepers have restarted' on renamed ,takeover
# Each attempt to mount replaces the root, without a word from the safekeepers.
for i in 1 2 3; do sk_stop "$i"; done
newest=$(tail -n+2 "$T/later/root" | jq .sequence)
overtakes() {
    ! PAGEFS_FAILPOINT=home-owned on renamed ",local=$T/again" &&
        tail -n+2 "$T/renamed/root" | jq -e ".sequence > $newest"
}
wait_for 60 overtakes
for i in 1 2 3; do sk_start "$i" --reserve 64M --trim || bail 'no restart'; done
fails 32 'is behind' '... however often it was opened while they were away' on renamed ,takeover
says 'it has a new root' '... which can make it a copy' recover renamed --copy
on renamed "$three" || bail 'no mount'
has renamed five '... with what it had'
put renamed drill && off renamed && refill renamed earlier || bail 'no older objects'
says 'it has a new root' '... or the volume again' recover renamed --move
on renamed "$three" || bail 'no mount'
has renamed later '... with all that the safekeepers have'

mkdir "$T/early" && quietly pagefs init "file://$T/early" && on early && off early &&
    copy early unreplicated && on early "$three" && put early mine && off early &&
    refill early unreplicated || bail 'no copy from before it had safekeepers'
fails 32 'is behind' 'so is a root that names no safekeepers yet' on early "$three"

# ---- lost safekeepers ----------------------------------------------------------------------------

sk_stop 3 && put renamed six && crash renamed && sk_stop 2 || bail 'no commit'
tells 1 'may be unable to take a commit' 'without a quorum, a volume is not well' recover renamed
prints 4 'LOST.*--ignore loss' '... and loses nothing unasked' \
    recover renamed --takeover --safekeepers-lost
sk_start 2 --reserve 64M
says 'nothing is wrong' '... so it is well when they are back' recover renamed
sk_stop 2
prints 4 'it has a new root' 'they are given up' \
    recover renamed --takeover --safekeepers-lost --ignore loss
outputs '... and both branches have gone back' 2 rewound renamed
sk_start 2 --reserve 64M && sk_start 3 --reserve 64M && on renamed "$three" || bail 'no mount'
has renamed six '... with what the last one had, though the others are back'
put renamed seven && off renamed
ok '... and whole' pagefs check --objects "file://$T/renamed"

# ---- a volume in a directory ---------------------------------------------------------------------

mkvol "$T/dir" && mount_vol "$T/dir" "$T/dir.m" -o "${three#,}" && put dir nine && off dir &&
    copy dir twin || bail 'no volume in a directory'
if test "$(stat -c %W "$T/dir")" != 0; then
    fails 32 'is a copy of .*/dir,' 'a copy of a directory is refused' \
        mount.pagefs "$T/twin" "$T/dir.m" -o takeover
fi
rm -r "$T/dir"
ok '... until the original is gone' mount_vol "$T/twin" "$T/dir.m"
has dir nine '... and then is the volume'
off dir

# ---- two names of one bucket ---------------------------------------------------------------------

export AWS_ACCESS_KEY_ID=KEY AWS_SECRET_ACCESS_KEY=secret AWS_REGION=us-east-1
s3_port=$(free_port)
spawn python3 "$top/tests/tools/fakes3.py" "$s3_port" 127.0.0.1 KEY
by() { # HOST [,OPTION…]
    mkdir -p "$T/s3.m"
    mount.pagefs s3://plain/v "$T/s3.m" -o "store_endpoint=http://$1:$s3_port,log=$T/s3.log" \
        -o "local=$T/s3.$1,cache_dir=$T/cache,journal_upload_interval=3600${2-}" </dev/null ||
        return
    daemon_of[$T/s3.m]=$(daemon_pid "$T/s3.$1")
    adopt "${daemon_of[$T/s3.m]}"
}
wait_for 60 pagefs init -o "endpoint=http://127.0.0.1:$s3_port" s3://plain/v &&
    by 127.0.0.1 "$three" && put s3 eight && crash s3 || bail 'no volume in a bucket'
ok 'a volume is taken over by way of another endpoint' by localhost ,takeover
has s3 eight '... with its journals'
off s3
done_testing
