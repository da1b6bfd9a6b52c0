#!/bin/bash
# tier: full
# What certificates allow: each role on a served volume, for all its branches or for one. Who lacks
# a right is told which, and how to get it.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_mounts
need pagefs-safekeeper pagefs-pageserver jq python3

ok 'a served volume' served_up || bail 'nothing to test'
uuid=$(pagefs status "$v" --json | jq -r .uuid)
m=$T/one
# holds NAME [OPTION…]: mounts elsewhere have a certificate with these rights from now on.
holds() {
    certificate=ca=$certs/ca.pem,cert=$certs/$1.pem,key=$certs/$1.key
    pagefs cert volume "$certs" "$1" "$uuid" "${@:2}" >"$T/.out"
}
missing() { echo "no right to $1 .*volume $uuid; .pagefs cert volume DIR NAME $uuid --role $2"; }
write() { bash -c 'echo x >>"$1" && sync "$1"' - "$1"; }

ok 'the owner writes' elsewhere one branch=main
mkdir "$m/.pagefs/branches/dev"
ok '... two branches' write "$m/file"
umount_vol "$m"
dev=$(pagefs branch list -V "$v" --json | jq '.branches[] | select(.name == "dev").id')

# ---- a writer ------------------------------------------------------------------------------------

holds all --role writer
ok 'a writer' elsewhere one branch=main
ok '... writes' write "$m/file"
ok '... makes a branch' mkdir "$m/.pagefs/branches/new"
ok '... writes it' write "$m/.pagefs/branches/new/file"
ok '... deletes it' rm -r "$m/.pagefs/branches/new"
fails 1 "$(missing 'be the owner of' owner)" '... may not change the safekeepers' \
    pagefs safekeeper remove 1 -V "$m"
ok '... manages the volume' pagefs branch create golden --protect -V "$m"
ok '... and its default branch' pagefs branch restore main --to main --keep-as before -V "$m"
quietly pagefs settings daily=1 -V "$m"
umount_vol "$m"

holds one --branch "$dev"
ok 'a writer of one branch' elsewhere one branch=dev
ok '... writes it' write "$m/file"
fails 2 'Permission denied' '... sees no other' ls "$m/.pagefs/branches/main/"
fails 1 "$(missing write compute)" '... makes none' pagefs branch create new -V "$m"
umount_vol "$m"
fails 1 "$(missing read reader)" '... nor mounts another' elsewhere one branch=main

# ---- compute -------------------------------------------------------------------------------------

holds compute --role compute
says 'to write volume .*, as compute' 'the role compute' pagefs cert show "$certs/compute.pem"
ok '... mounts' elsewhere one branch=main
ok '... writes' write "$m/other"
ok '... makes a branch' mkdir "$m/.pagefs/branches/new"
ok '... writes it' write "$m/.pagefs/branches/new/file"
while read -ra words; do
    ok "... ${words[*]}" pagefs -V "$m" "${words[@]}"
done <<'END'
branch set new --expires 1h
branch reset new --discard
branch rename new newer
END
while read -ra words; do
    fails 1 'role writer' "... but no ${words[*]}" pagefs -V "$m" "${words[@]}"
done <<'END'
allow nobody
settings quota_bytes=1M
gc --now
snapshot create mine
branch create mine --protect
branch unprotect golden
branch set newer --quota 1T
branch set before --expires 1s
branch rename golden mine
branch rename main mine
branch restore main --to main
branch promote newer
END
fails 1 'for scheduled snapshots' "... no schedule's name" \
    pagefs -V "$m" branch rename newer daily-2999-01-01
quietly pagefs settings -V "$v" max_branches=1
fails 1 'may have 1 branches' '... no branch too many' pagefs -V "$m" branch reset newer
ok '... deletes its branch' rm -r "$m/.pagefs/branches/newer"
python3 -c '
import socket, sys
s = socket.socket(socket.AF_UNIX)
s.connect(sys.argv[1])
s.sendall(b"{}\n")
s.recv(1)' "$(echo "$T"/one.state.ro-*/control)"
ok '... and a request without an operation does no harm' alive "$ps_pid"
umount_vol "$m"

# ---- a reader ------------------------------------------------------------------------------------

holds reads --role reader
ok 'a reader' elsewhere one branch=main,ro
is "$(wc -l <"$m/file")" 2 '... reads'
umount_vol "$m"
fails 1 "$(missing write compute)" '... must not write' elsewhere one branch=main
not_ok 'none has asked a safekeeper for more' grep 'no right' "$T"/sk?.log

# ---- what safekeepers refuse to programs that don't check their own certificate ------------------

# refused NAME BRANCH REGEX: it can't become the leader of this branch.
refused() {
    local dir=$T/load.$1 id
    mkdir -p "$dir"
    cp "$certs/ca.pem" "$dir"
    cp "$certs/$1.pem" "$dir/volumes.pem"
    cp "$certs/$1.key" "$dir/volumes.key"
    spawn "$PAGEFS_TEST_TOOLS/skload" write "$dir" "$uuid" "$2" "${sk_address[@]}"
    id=$!
    ok "$1: branch $2" wait_for 60 grep -q "$3" "$T/sk1.log"
    end_process TERM "$id"
}
end_process TERM "$ps_pid"
refused all 0 "$(missing 'be the owner of' owner)"
refused one 99 "$(missing 'read branch number 99' reader)"
refused reads 1 "$(missing 'write branch number 1' compute)"
outputs 'it was not even made' '' sk_lsn 1 99 write

done_testing
