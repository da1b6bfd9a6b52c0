#!/bin/bash
# tier: integration
# packaging/container/compose.yaml gives a volume, Postgres and a gateway, under podman. Building
# the image takes minutes, so this one is nearly empty and borrows this machine's /usr.
. "$(dirname "$0")/../../podman_lib.sh"

cp "$top/packaging/container/all-in-one.sh" opt
tar -c . | quietly podman import --change ENV=PATH=/opt/bin:/usr/sbin:/usr/bin - localhost/pagefs ||
    bail 'no image'
cd "$T/project" || exit
sed "s,/usr/share/pagefs/,/opt/,
    /- data:/a\\      - /usr:/usr:ro\n      - $PAGEFS_BIN:/opt/bin:ro" \
    "$top/packaging/container/compose.yaml" >compose.yaml

export POSTGRES_PASSWORD="it's secret" PAGEFS_URL=https://127.0.0.1:8433/app PAGEFS_CA=$T/ca.pem
has_answered() {
    podman logs pagefs >"$T/log" 2>&1
    grep -q 'gateway is ready' "$T/log" || test -z "$(podman ps -q)"
}
up() {
    podman-compose --podman-run-args="--cgroup-parent=${T##*/}" up -d >"$T/compose.log" 2>&1
    wait_for 180 has_answered
    grep -q 'gateway is ready' "$T/log" || { diag "$(cat "$T/compose.log" "$T/log")" && bail down; }
}
ask() { "$PGBIN/psql" -XAtqw "$1" -c "$2"; }

up
PGPASSWORD=$POSTGRES_PASSWORD ok 'Postgres serves the branch main' \
    ask postgresql://app@127.0.0.1:5432/app 'create table items as select 1'
podman exec pagefs cat /var/lib/pagefs/gateway/tls/ca.pem >"$PAGEFS_CA"
PAGEFS_TOKEN=$(podman exec pagefs pagefs token create me --volume app)
export PAGEFS_TOKEN
ok 'the gateway has its client' \
    curl -fsS --noproxy '*' --cacert "$PAGEFS_CA" -O "$PAGEFS_URL/pagefs-db.sh"
url=$(sh pagefs-db.sh create 'my "copy"' --role app --expires 1h)
outputs '... and gives a copy' 2 \
    ask "$url" 'insert into items values (2); select count(*) from items'

quietly podman stop -t 120 pagefs
outputs 'the container stops in good order' 0 podman inspect -f '{{.State.ExitCode}}' pagefs
quietly podman rm pagefs && up
outputs 'the next one has the data' 2 ask "$url" 'select count(*) from items'
quietly podman rm -f -t 0 pagefs && up
outputs '... also after a kill' 2 ask "$url" 'select count(*) from items' ||
    diag "$(podman logs pagefs 2>&1; sh pagefs-db.sh start 'my "copy"' 2>&1)"
done_testing
