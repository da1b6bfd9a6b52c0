#!/bin/bash
# tier: full
# Branches of a running Postgres: each starts, recovers, passes pg_amcheck, and holds exactly the
# transactions that had been acknowledged before its point, plus at most those in flight. Branches
# of the head, made while clients write, and of LSNs and times of the past, made afterwards.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_postgres
need jq

clients=4
seconds=8
cluster=branches/main/cluster
port=$(free_port)

ok 'a volume is made' mkvol "$T/volume"
ok '  and mounted' mount_vol "$T/volume" "$T/m"
ok '  and a cluster with checksums in it' pg_init "$T/m/$cluster" -k
ok '  started' pg_start "$T/m/$cluster" "$port"
ok '  with a table' sql "$port" 'CREATE TABLE acks (client int, n int, PRIMARY KEY (client, n));
    CREATE EXTENSION amcheck' postgres

# Client c commits (c, 1), (c, 2), … one after the other; pgbench notes when each was acknowledged.
cat >"$T/script.sql" <<'END'
\set n :n + 1
INSERT INTO acks VALUES (:client_id, :n);
END
mkdir "$T/log"
chown postgres "$T/log"
as_postgres env PGHOST="$PGHOST" "$PGBIN/pgbench" -p "$port" -n -c $clients -j 2 -T $seconds \
    -D n=0 -f "$T/script.sql" -l --log-prefix="$T/log/acks" postgres >"$T/pgbench.log" 2>&1 &
load=$!
adopt "$load"

head_lsn() {
    pagefs status --json "$T/volume" | jq -r '.branches[] | select(.name == "main") | .store.head'
}
now_us() { echo $(($(date +%s%N) / 1000)); }

# note NAME FROM: the point FROM (empty: it is the branch NAME already) was taken between $before
# and $after.
points=()
note() { points+=("$1 $before $after ${2-}"); }

sleep 1 # of load
for i in 1 2 3; do
    before=$(now_us)
    ok "branch live$i is made of the head under load" mkdir "$T/m/branches/live$i"
    after=$(now_us)
    note "live$i"
    before=$(now_us)
    lsn=$(head_lsn)
    after=$(now_us)
    note "past$i" "main@$lsn"
    sleep "0.$((RANDOM % 900 + 100))"
    time=$(now)
    before=$(($(date -d "$time" +%s%6N) - 250000)) # marks of time are 100 ms apart
    after=$((before + 500000))
    note "time$i" "main@$time"
    sleep "0.$((RANDOM % 500 + 300))"
done
ok 'the load ends' wait "$load"
diag "$(grep -E 'actually|tps' "$T/pgbench.log")"
cat "$T"/log/acks.* >"$T/acks"

# of_client POINT-TIME: "client n" lines: how many transactions each had acknowledged by then
acked() {
    awk -v until="$1" -v clients="$clients" '
        $5 * 1000000 + $6 <= until { n[$1]++ }
        END { for (c = 0; c < clients; c++) print c, n[c] + 0 }' "$T/acks"
}

# check_prefix PORT BEFORE AFTER
check_prefix() {
    local c n max count low high
    while read -r c low && read -r c high <&3; do
        IFS='|' read -r count max < <(sql "$1" \
            "SELECT count(*), coalesce(max(n), 0) FROM acks WHERE client = $c" postgres)
        n=$((high + 1))
        if ((count != max || count < low || count > n)); then
            diag "client $c: $count rows up to $max, acknowledged $low to $high"
            return 1
        fi
    done < <(acked "$2") 3< <(acked "$3")
}

for point in "${points[@]}"; do
    read -r name before after from <<<"$point"
    if test -n "$from"; then
        ok "branch $name is made of $from" \
            pagefs branch create -V "$T/volume" "$name" --from "$from"
    fi
    data=$T/m/branches/$name/cluster
    ok "$name: there is no postmaster.pid" test ! -e "$data/postmaster.pid"
    branch_port=$(free_port)
    ok "$name: Postgres recovers" pg_start "$data" "$branch_port"
    ok "$name: it holds what had been acknowledged" check_prefix "$branch_port" "$before" "$after"
    ok "$name: pg_amcheck" as_postgres env PGHOST="$PGHOST" "$PGBIN/pg_amcheck" -p "$branch_port" \
        --heapallindexed postgres
    ok "$name: it can be written" sql "$branch_port" 'INSERT INTO acks VALUES (99, 1)' postgres
    ok "$name: and stopped" pg_stop "$data"
    ok "$name: pg_checksums" as_postgres "$PGBIN/pg_checksums" --check -D "$data"
done
is "$(sql "$port" 'SELECT count(*) FROM acks WHERE client = 99' postgres)" 0 \
    'main has nothing of what its branches wrote'
ok 'main is stopped' pg_stop "$T/m/$cluster"
ok 'and unmounted' umount_vol "$T/m"
ok 'the volume is in order' pagefs check "$T/volume"
done_testing
