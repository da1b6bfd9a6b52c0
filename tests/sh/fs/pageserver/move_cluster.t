#!/bin/bash
# pagefs move into a cluster and out of it, while Postgres takes commits.
# tier: full
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../ledger.sh"
need_postgres
need pagefs-safekeeper pagefs-pageserver jq

m=$T/m v=$T/volume base=file://$T/volumes port=$(free_port) other=$(free_port)
at=127.0.0.1:$(free_port)
mkdir "$T/volumes" "$T/bucket"
certificates && quietly pagefs cert pageserver "$certs" ps '*' 127.0.0.1 || bail 'no certificates'
for i in 1 2 3; do
    sk_make "$i" "127.0.0.1:$(free_port)" && sk_start "$i" --reserve 64M || bail 'no safekeeper'
done
export PAGEFS_CA=$certs/ca.pem PAGEFS_CERT=$certs/writer.pem PAGEFS_KEY=$certs/writer.key
certificate=ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY
# It uploads journal only when a volume closes, so a move must fetch it from the safekeepers.
spawn pagefs-pageserver --volumes "$base" --listen "$at" \
    -o "$(sk_option),cert=$certs/ps.pem,key=$certs/ps.key,local=$T/ps,journal_upload_interval=3600"
pageserver=$!
wait_for 60 pagefs volume list "pagefs://$at" || bail 'no pageserver'
volumes() { pagefs volume list -j "pagefs://$at" | jq -r '[.volumes[].name] | join(" ")'; }
timeline() { sql "$port" 'select timeline_id from pg_control_checkpoint()'; }
end_servers() { for b in side main; do pagefs pg stop -V "$m" "$b"; done &>/dev/null; }
check() { # the servers and the mount that a move has started end with the test
    local file
    for file in "$m"/{,.pagefs/branches/side/}data/postmaster.pid; do
        test ! -e "$file" || adopt "$(head -n1 "$file")"
    done
    ledger_check "$1"
}

mkvol "$v" && mount_vol "$v" "$m" -o branch=main && pg_init "$m/data" -N --wal-segsize=1 &&
    pg_start "$m/data" "$port" wal_level=logical work_mem=5MB && ledger_open "$port" &&
    quietly sql "$port" "select pg_create_logical_replication_slot('feed', 'pgoutput')" &&
    quietly sql "$port" 'create unlogged table cache as select 7 n' &&
    quietly pagefs branch create side -V "$m" &&
    quietly pagefs pg start side -V "$m" --port "$other" || bail 'no servers'
is_as_before() {
    test "$(sql "$port" "select current_setting('work_mem'), (table cache), slot_name
        from pg_replication_slots") $(timeline)" = '5MB|7|feed 1'
}

# ---- mounted from the pageservers ----------------------------------------------------------------

quietly pagefs volume create "pagefs://$at/taken"
fails 1 'another volume taken' 'a name that the cluster has is refused' \
    pagefs move "$m" "pagefs://$at/taken"
fails 2 "$base/NAME" '... and so is no name' pagefs move "$m" "$base"
says "mounted on $m" 'a directory moves into a cluster' pagefs move "$m" "pagefs://$at/shop"
outputs '... from which it is mounted' "pagefs://$at/shop" findmnt -no SOURCE "$m"
check '... into the cluster'
ok '... the server has its settings, slots, unlogged rows and timeline' is_as_before
outputs "... a copy's server runs again, too" 1 sql "$other" 'select 1'
quietly pagefs cert volume "$certs" shop "pagefs://$at/shop"
json '.volumes[0].writers | length > 0' true '... a certificate for this volume sees its writer' \
    env "PAGEFS_CERT=$certs/shop.pem" "PAGEFS_KEY=$certs/shop.key" \
    pagefs cluster status -j -V "pagefs://$at"

says 'volume delete --purge' 'it leaves the cluster for a bucket' \
    pagefs move "$m" "file://$T/bucket"
check '... out of the cluster'
ok '... as it was' is_as_before
outputs '... and the cluster no longer lists it' taken volumes
quietly pagefs volume undelete "pagefs://$at/shop"
mkdir "$T/old"
spawn mount.pagefs "pagefs://$at/shop" "$T/old" -o "$certificate"
ok "... or serves it, even if it is undeleted" \
    wait_for 60 grep 'was moved to' "$T/spawn.$pageserver.log"
end_process TERM $!
quietly pagefs volume delete "pagefs://$at/shop"

fails 137 move-copied 'a move is killed in its pause' \
    env PAGEFS_FAILPOINT=move-copied pagefs move "$m" "pagefs://$at/shop"
says "mounted on $m" 'repeated, it returns the volume to its place in the cluster' \
    pagefs move "$m" "pagefs://$at/shop"
check '... back in the cluster'
outputs '... with both its servers' 1 sql "$other" 'select 1'
says "mounted on $m" 'it leaves the cluster for its first directory' pagefs move "$m" "$v"
purge=${out##*To free its space: }
check '... in the directory'
ok '... as it was' is_as_before

# ---- failover agents -----------------------------------------------------------------------------

says 'All its data is removed' 'the printed command purges the old place' bash -c "$purge"
quietly pagefs pg stop -V "$m" side
mkdir "$T/host" "$m/space" && chown postgres: "$m/space" &&
    quietly sql "$port" "create tablespace space location '$m/space'" &&
    quietly sql "$port" 'create table spaced tablespace space as select 9 n' || bail 'no tablespace'
keep_agent() { # as its unit does
    until test -e "$T/stop"; do
        pagefs ha run --cold --node db1 --timeout 2s --set "port=$port" --set wal_level=logical \
            -o "$certificate,local=$T/host.state" "pagefs://$at/shop" "$T/host" &
        echo $! >"$T/agent.pid"
        wait
        sleep 0.2
    done
}
spawn keep_agent
says 'failover agents' 'it moves to a name that was purged, for which an agent waits' \
    pagefs move "$m" "$base/shop"
not_ok '... nothing is mounted in its old place' findmnt "$m"
check '... under the agent'
outputs '... with a tablespace on the volume' 9 sql "$port" 'table spaced'
agent=$(<"$T/agent.pid") && adopt "$agent"
primary=$(head -n1 "$T/host/data/postmaster.pid")
# An agent that can't find its journals stops the server after two timeouts.
sleep 6
ok '... which keeps its primary' alive "$primary"

mkdir "$T/bucket2"
spawn pagefs move "pagefs://$at/shop" "file://$T/bucket2"
mover=$!
ok 'a move out of the cluster waits for the agent' \
    wait_for 60 grep 'The copy has caught up' "$T/spawn.$mover.log"
check '... meanwhile'
touch "$T/stop" && end_process TERM "$agent"
ok '... and finishes when that has stopped' wait "$mover" || diag "$(<"$T/spawn.$mover.log")"
quietly mount.pagefs "file://$T/bucket2" "$m" -o branch=main &&
    pg_start "$m/data" "$port" wal_level=logical
check '... in the bucket'
outputs '... on its first timeline' 1 timeline
ledger_close
end_servers
quietly pagefs umount "$m"
done_testing
