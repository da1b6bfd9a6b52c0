#!/bin/bash
# tier: full
# The commands of docs/guides/disasters.md, on 30 volumes with TLS. One has a Postgres that moves
# money. Others have a past: they were restored, or deleted and created again, between backups.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../examples.sh"
. "$(dirname "$0")/../../bank.sh"
need_postgres
need jq
scripts+=(-R 100)
port=$(free_port) bucket=$T/bucket
mkdir -p "$bucket"/{volumes,backup,restored}
certificates && quietly pagefs cert pageserver "$certs" ps '*' 127.0.0.1 || bail 'no certificates'
for i in 1 2 3; do
    sk_make "$i" "127.0.0.1:$(free_port)" && sk_start "$i" --reserve 64M || bail 'no safekeeper'
done
address=([main]=127.0.0.1:$(free_port) [drill]=127.0.0.1:$(free_port))
export PAGEFS_VOLUME=pagefs://${address[main]} PAGEFS_DIRECT=1
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key

# serve NAME PREFIX: on a machine with an empty disk. It uploads journal only when a volume closes.
serve() {
    rm -rf "${T:?}/$1.local"
    spawn pagefs-pageserver --volumes "file://$bucket/$2" --listen "${address[$1]}" \
        -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key,local=$T/$1.local" \
        -o "cache_dir=$T/$1.cache,cache_size=64,journal_upload_interval=3600"
    pid[$1]=$!
    wait_for 60 pagefs volume list "pagefs://${address[$1]}"
}
guide() { # PAGE BLOCK
    examples "docs/guides/$1.md" "$2" |
        sed "s,s3://bucket,file://$bucket,g; s,db2:5454,${sk_address[2]}," | bash -e
}
lose_disk() { sk_kill "$1" && rm -r "${sk_dir[$1]}/data" && sk_start "$1" --reserve 64M; }
# attach NAME PAGESERVER: with a certificate for this one volume.
attach() {
    certificate=ca=$certs/ca.pem,cert=$certs/bank.pem,key=$certs/bank.key
    ps_address=${address[$2]}/bank elsewhere "$1" branch=main,nodiskcache
}
put() { echo "$2" >"$T/$1/note" && sync "$T/$1/note"; }
note_at() { pagefs cat -V "pagefs://${address[$1]}/bank" main:note; }
timeline() { sql "$port" 'select timeline_id from pg_control_checkpoint()'; }
# The cluster's guide runs Postgres under a failover agent, which must find the new journals.
start_agent() {
    mkdir -p "$T/host"
    spawn pagefs ha run "pagefs://${address[main]}/bank" "$T/host" --cold --timeout 20s \
        --set "port=$port" -o "ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY,local=$T/host.state"
    agent=$!
}
commits() { timeout 5 "$PGBIN/psql" -p "$port" -Xqc 'select txid_current()'; }
agent_commits() { # NAME
    start_agent
    ok "$1" wait_for 120 commits
    end_process TERM "$agent"
    not_ok '... without ever pausing its server' grep 'pausing' "$T/spawn.$agent.log"
}

serve main volumes || bail 'no pageserver'
for name in bank v{2..29}; do quietly pagefs volume create "$name" || bail 'no volume'; done
write_to() { # VOLUME TEXT
    certificate=ca=$certs/ca.pem,cert=$certs/writer.pem,key=$certs/writer.key
    ps_address=${address[main]}/$1 elsewhere p branch=main,nodiskcache && put p "$2" &&
        umount_vol "$T/p"
}
write_to v2 trial && write_to v3 good && quietly pagefs snapshot create s -V "$PAGEFS_VOLUME/v3" &&
    write_to v3 mistake && quietly guide backups 1 || bail 'no earlier backup'
quietly pagefs volume delete v2 && quietly pagefs volume create v2 && write_to v2 real &&
    quietly pagefs branch restore main --to s -V "$PAGEFS_VOLUME/v3" || bail 'no past'
notes() { for name in v2 v3; do pagefs cat -V "$PAGEFS_VOLUME/$name" main:note; done | xargs; }
outputs 'volumes with a past' 'real good' notes
quietly pagefs cert volume "$certs" bank "$PAGEFS_VOLUME/bank" && attach a main || bail 'no mount'
put a monday && pg_init "$T/a/data" -N --wal-segsize=1 && sync "$T/a/data" &&
    pg_start "$T/a/data" "$port" "${settings[@]}" && bank_make || bail 'no bank'
# Reading makes the pageserver catch up, so that it uploads the bank when it ends.
quietly note_at main && end_process TERM "${pid[main]}" && serve main volumes && bank_open ||
    bail 'no load'

# ---- a backup and a drill ------------------------------------------------------------------------

says 'Backed up .*v29,' 'a backup of the prefix' guide backups 1
fails 1 'operands swapped' '... replaces no volume' \
    pagefs backup restore "file://$bucket/backup" "file://$bucket/volumes"
rm "$bucket/volumes/v5/volume"
says 'v5: it is whole again' '... and has an object that is lost' guide disasters 8
hang "${pid[main]}" "$bucket/volumes/bank"
cp -a "$bucket/volumes" "$bucket/drill"
kill -CONT "${pid[main]}"
says 'drill/bank: it has a new root' 'a drill on a copy of the live prefix' guide disasters 1
serve drill drill && attach d drill || bail 'no drill'
ok '... is written to, on the same safekeepers' put d drill
umount_vol "$T/d"
says 'All its data is removed' '... and purged' \
    pagefs volume delete --force --purge "pagefs://${address[drill]}/bank"
end_process TERM "${pid[drill]}"
outputs '... and production has its own data' monday note_at main
ok '... and goes on' wait_for 120 more_acked "$(acked)"

# ---- one safekeeper's disk -----------------------------------------------------------------------

lose_disk 2 || bail 'no safekeeper'
spawn flock "$bucket/volumes/v10/.lock" sleep 6 # so this volume takes a while to open
says 'bank: done.*v9: done' 'a safekeeper is put back into all volumes' guide disasters 2
test "$code" = 0 || diag "$(cat "$T/spawn.${pid[main]}.log" "$T"/sk?.log)"
json '[.safekeepers[].state] | unique' '["there"]' '... and counts' \
    pagefs safekeeper list -j -V "$PAGEFS_VOLUME/v17"
ok '... and no client has noticed' load_runs

# ---- two of three --------------------------------------------------------------------------------

# From here on, each commit needs the first safekeeper, which survives.
quietly pagefs volume delete v29 && sk_kill 3 && put a tuesday && write_to v2 later &&
    wait_for 120 more_acked "$(acked)" || bail 'no commits'
bank_close
end_process KILL "${pid[main]}" "${sk_pid[2]}"
postmaster=$(head -n1 "$T/a/data/postmaster.pid")
end_process KILL "$(served_pid a)" && pg_kill9 "$postmaster" && umount_vol "$T/a"
fails 1 "don't answer.*--safekeepers-lost" 'safekeepers that are silent may not be lost' \
    pagefs recover --takeover --accept-loss "file://$bucket/volumes/bank"
lose_disk 2 && lose_disk 3 || bail 'no safekeepers'
cp "$bucket/volumes/bank/root" "$T/root"
prints 4 'volume bank.LOST: later commits.*lost its disk.*branch main: up to LSN' \
    'two safekeepers are lost: it says what may be' guide disasters 3
ok '... and changes nothing' cmp "$bucket/volumes/bank/root" "$T/root"
prints 4 'v29 \(deleted\).*v29: it has a new root' '... and recovers all volumes' guide disasters 4
json '[.volumes[].whole] | [length, all]' '[30,true]' '... once' \
    pagefs recover -j "file://$bucket/volumes"
serve main volumes && attach b main && pg_start "$T/b/data" "$port" "${settings[@]}" ||
    bail 'no server'
ok '... Postgres takes writes' wait_for 120 sql "$port" 'create table later (); checkpoint'
outputs '... on a new timeline' 2 timeline
no_money_lost 'two safekeepers'
all_moves_there 'two safekeepers'
outputs '... volumes with a past have their last state' 'later good' notes
ok '... and commit' write_to v3 better
ok '... a deleted volume can be brought back' pagefs volume undelete v29
ok '... and changed' pagefs snapshot create back -V "$PAGEFS_VOLUME/v29"
incarnations() { find "${sk_dir[1]}/data/volumes" -path "*/${v29:0:23}*" -name 0 | wc -l; }
v29=$(pagefs volume list -j | jq -r '.volumes[] | select(.name == "v29").uuid')
has_both() { test "$(incarnations)" = 2; } # the other two safekeepers are a quorum
ok '... beside its sealed journals' wait_for 60 has_both
says 'All its data is removed' '... until it is purged' pagefs volume delete --purge v29
outputs '... with both' 0 incarnations
pg_stop "$T/b/data" && umount_vol "$T/b"
agent_commits '... and clients commit under a failover agent'

# ---- the bucket moves, and is lost ---------------------------------------------------------------

attach c main && put c wednesday && end_process KILL "${pid[main]}" || bail 'no commit'
mv "$bucket/volumes" "$bucket/moved"
says 'moved/bank: it has a new root' 'a prefix that is in use is moved' guide disasters 7
fails 1 'Input/output error|Stale file handle|Read-only' '... its old mount commits no more' \
    put c lost
serve main moved || bail 'no pageserver'
outputs '... and nothing is lost' wednesday note_at main
outputs '... in any volume' 'later better' notes
end_process KILL "$(served_pid c)" "${pid[main]}" && umount_vol "$T/c"

rm -r "$bucket/moved"
says 'Restored .*bank,' 'the backup is restored' guide disasters 5
serve main restored && attach e main || bail 'no mount'
not_ok "... without the lock file of production's server" test -e "$T/e/data/postmaster.pid"
pg_start "$T/e/data" "$port" "${settings[@]}" || bail 'no server'
ok '... Postgres takes writes' wait_for 120 sql "$port" 'create table later (); checkpoint'
outputs '... on a new timeline' 2 timeline
no_money_lost 'the backup'
outputs '... and the others are as at the last backup' 'real good' notes
pg_stop "$T/e/data"

# ---- safekeepers and a mount that were given up come back ----------------------------------------

end_process TERM "${pid[main]}" && end_process KILL "${sk_pid[@]}"
prints 4 'it has a new root' 'all but the bucket is given up' \
    pagefs recover --takeover --accept-loss --safekeepers-lost "file://$bucket/restored/bank"
for i in 1 2 3; do sk_start "$i" --reserve 64M || bail 'no safekeeper'; done
serve main restored || bail 'no pageserver'
is_fenced() { ! put e lost; }
ok '... the old mount is fenced, though its safekeepers are back' wait_for 120 is_fenced
outputs '... and has changed nothing' monday note_at main
end_process KILL "$(served_pid e)" && umount_vol "$T/e"

# ---- under a pageserver that runs ----------------------------------------------------------------

start_agent
ok 'the restored volume has a primary under a failover agent' wait_for 120 commits
lose_disk 1 && lose_disk 2 && lose_disk 3 || bail 'no safekeepers'
prints 4 'it has a new root' 'a volume is recovered while it is open' \
    pagefs recover --takeover --accept-loss "file://$bucket/restored/bank"
ok '... its agent goes on in the new journals' wait_for 180 commits ||
    diag "$(<"$T/spawn.$agent.log")"
end_process TERM "$agent"
attach f main || bail 'no mount right after it'
ok '... and the pageserver notices' \
    wait_for 50 grep -qE 'bank was recovered|bank.*taken over by' "$T/spawn.${pid[main]}.log"
ok '... and takes commits' put f thursday
umount_vol "$T/f"
done_testing
