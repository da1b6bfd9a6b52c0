#!/bin/bash
# tier: integration
# A promotion keeps the files beside the cluster, and refuses to empty unlogged tables.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver

first=$(free_port) second=$(free_port) m=$T/m
replica=$m/.pagefs/branches/main-replica
export PAGEFS_VOLUME=$T/v
mkvol "$T/v" && mount_vol "$T/v" "$m" -o branch=main && install -do postgres "$m/wal" &&
    pg_init "$m/data" -N -X "$m/wal" --wal-segsize=1 &&
    quietly pagefs pg start main -p "$first" || bail 'no server'
adopt "$(head -n1 "$m/data/postmaster.pid")"
mkdir -p "$m"/up/{a,b,gone/deep,becomes_file}
for name in ledger a/x b/x b/y gone/deep/x becomes_dir moved; do echo "$name" >"$m/up/$name"; done
quietly pagefs pg replica main -p "$second" || bail 'no replica'
adopt "$(head -n1 "$replica/data/postmaster.pid")"

echo own >"$replica/own"
fails 1 'such as own, would be lost' "a renewal doesn't delete a file on the replica's branch" \
    pagefs pg renew main-replica --end-idle-sessions

(
    cd "$m/up" || exit
    touch -r ledger "$T/time" && echo LEDGER >ledger && touch -r "$T/time" ledger
    mv a swap && mv b a && mv swap b && mv moved a/ && echo new >moved
    rm -r gone becomes_dir becomes_file && mkdir becomes_dir && echo x >becomes_file
    echo bytes >$'becomes_dir/\xff\\x41' && ln -s ../nowhere link && mkfifo -m 666 pipe
    truncate -s 5M sparse && echo end >>sparse && ln sparse same && chown postgres: sparse
    chmod 2750 a && python3 -c 'import os; os.setxattr("ledger", "user.k", b"v")'
)
# All that a program could notice of the files, except for the times of directories.
contents() {
    (cd "$m" && find up -printf '%p %y %m %u %l\n' ! -type d -printf '%p %n %T@\n' \
        -type f -exec md5sum {} + | sort &&
        python3 -c 'import os; print(os.getxattr("up/ledger", "user.k"))')
}

sql "$first" 'create unlogged table cache as select 1'
fails 1 'primary keeps running.*--ignore unlogged' 'unlogged rows are an obstacle' \
    pagefs pg promote main-replica
promote() { pagefs pg promote main-replica --ignore unlogged; }
PAGEFS_FAILPOINT=ha-carried:1:fail fails 1 'primary keeps running.*--ignore files' \
    "so are files that can't be copied" promote

echo brief >"$m/up/brief"
PAGEFS_FAILPOINT=ha-sealed run promote
rm "$m/up/brief" && echo late >"$m/up/late"
before=$(contents)
says 'as the primary' 'a promotion that was killed is completed' promote
adopt "$(head -n1 "$m/data/postmaster.pid")"
is "$(contents)" "$before" '... and main has all files as they were last written'
is "$(<"$m/own")" own "... also the replica's own"
ok '... and accepts commits' sql "$second" 'create table t ()'

# A program keeps writing until the name moves. The replica's own history has expired.
quietly pagefs pg replica main -p "$first" || bail 'no replica'
adopt "$(head -n1 "$replica/data/postmaster.pid")"
quietly pagefs retention -t 0 && sql "$second" checkpoint && wait_for 60 sql "$first" checkpoint &&
    quietly pagefs gc --now
append() {
    for ((n = 1; ; n++)); do
        echo "$n" >"$m/up/n$n" && echo "$n" >"$T/last.new" && mv "$T/last.new" "$T/last"
        sleep 0.01
    done
}
spawn append
writer=$!
wait_for 60 test -s "$T/last"
wait_for 120 promote
adopt "$(head -n1 "$m/data/postmaster.pid")"
end_process KILL "$writer"
missing() { for ((n = 1; n <= $(<"$T/last"); n++)); do test -s "$m/up/n$n" || echo "$n"; done; }
outputs 'no file is lost that was written during a promotion' '' missing
quietly pagefs pg stop main

served_plain_up && elsewhere a branch=main && elsewhere b &&
    pg_init "$T/a/data" -N --wal-segsize=1 &&
    quietly pagefs pg start main -V "$T/a" -p "$first" || bail 'no served cluster'
adopt "$(head -n1 "$T/a/data/postmaster.pid")"
quietly pagefs pg replica main -V "$T/b" -p "$second" || bail 'no replica'
adopt "$(head -n1 "$T/b/branches/main-replica/data/postmaster.pid")"
echo signed | dd of="$T/a/contract" conv=fsync status=none
ok 'a promotion on another machine' pagefs pg promote main-replica -V "$T/b"
adopt "$(head -n1 "$T/b/branches/main/data/postmaster.pid")"
is "$(<"$T/b/branches/main/contract")" signed '... keeps the files, too'
quietly pagefs pg stop main -V "$T/b"
done_testing
