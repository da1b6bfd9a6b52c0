#!/bin/bash
# tier: full
# The role mounts of pagefs-csi: under a running Postgres, its pod is upgraded, killed and deleted;
# dead mounts are repaired, and fenced ones aren't. A pod has its own programs, and its own mount,
# network and cgroup namespaces.
# sanitizers: yes
if test -z "${OWN_NETWORK-}" && unshare -n true 2>/dev/null; then
    OWN_NETWORK=yes exec unshare -n bash "$0"
fi
. "$(dirname "$0")/../../lib.sh"
need_postgres
need_namespace
need ip nsenter curl flock setpriv
test -n "${OWN_NETWORK-}" || skip_all 'needs network namespaces'
ip link set lo up
. "$(dirname "$0")/../../csi.sh"

csi_cluster
state=$T/node.state
mkdir "$T/pods" "$T/bin" "$T/data"
mount --bind "$T/pods" "$T/pods" && mount --make-shared "$T/pods" || bail 'no shared mount'

# ---- pods ----------------------------------------------------------------------------------------

declare -A pid_of=() address_of=()
# start_pod NAME [VARIABLE=VALUE…]: of the role mounts, without a network as yet.
start_pod() {
    # shellcheck disable=SC2016 # for the inner shell
    unshare -mnC --propagation unchanged bash -c 'mount -t tmpfs tmpfs "$1" &&
        cp "$PAGEFS_BIN"/{pagefs-csi,mount.pagefs} "$1" && exec env "${@:3}" "$1/pagefs-csi" \
        --role mounts --state-dir "$2" --metrics "*:9809"' _ "$T/bin" "$state" "${@:2}" \
        </dev/null >"$T/$1.out" 2>"$T/$1.log" &
    pid_of[$1]=$!
    adopt "$!" && disown "$!"
    wait_for 120 test -s "$T/$1.out" || bail "pod $1 doesn't start: $(<"$T/$1.log")"
}
# Its 127.0.0.1 is ours, where the cluster listens.
connect() {
    local net=10.9.${#address_of[@]} pid=${pid_of[$1]}
    address_of[$1]=$net.2
    ip link add "$1" type veth peer name eth0 netns "$pid" && ip addr add "$net.1/24" dev "$1" &&
        echo 1 >"/proc/sys/net/ipv4/conf/$1/route_localnet" && ip link set "$1" up &&
        nsenter -n -t "$pid" sh -c "echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet &&
            ip addr add $net.2/24 dev eth0 && ip link set eth0 up &&
            ip route add 127.0.0.1 via $net.1" || bail "no network for $1"
}
health() { curl -sS --noproxy '*' --fail-with-body "http://${address_of[$1]}:9809/health"; }
metric() { curl -s --noproxy '*' "http://${address_of[$1]}:9809/metrics" | grep "^pagefs_csi_$2"; }
new_pod() { start_pod "$@" && connect "$1" && wait_for 120 health "$1"; }

family() { # ID: it and its descendants, which are stopped
    local child
    kill -STOP "$1" 2>/dev/null && echo "$1"
    for child in $(pgrep -P "$1"); do family "$child"; done
}
# shellcheck disable=SC2046
kill_pod() { end_process KILL $(family "${pid_of[$1]}"); }
delete_pod() { end_process TERM "${pid_of[$1]}"; }

start_driver() { csi_start node --role node && driver=$CSI_PID && disown "$driver"; }
publish() { # NAME [FIELDS]
    csi NodePublishVolume "{\"volume_id\":\"db/main\",\"target_path\":\"$T/pods/$1\",\
\"volume_capability\":$CSI_RW${2-}}"
}
unpublish() {
    csi NodeUnpublishVolume "{\"volume_id\":\"db/main\",\"target_path\":\"$T/pods/$1\"}"
}
dir_of() { dirname "$(grep -l "\"$T/pods/$1\"" "$state"/mounts/*/record)"; }
status() { json_of "$2" pagefs status "$(dir_of "$1")/local"; }
served_by() { # TARGET POD
    test "$(ps -o ppid= -p "$(status "$1" .supervisor.pid)")" -eq "${pid_of[$2]}"
} 2>/dev/null
is_dead() { ! stat -f "$T/pods/$1"; } &>/dev/null
is_back() { [[ $(stat -fc %T "$T/pods/$1") = fuse* ]]; }
mounts_on() { grep -c " $T/pods/$1 " /proc/self/mountinfo; }

# Postgres has a bind of the mount, in a namespace of its own.
start_postgres() {
    # shellcheck disable=SC2016
    spawn unshare -m --propagation private sh -c 'mount --bind "$1" "$2" && cd / &&
        exec setpriv --reuid postgres --regid postgres --clear-groups "$3" -D "$2/pg"' \
        _ "$T/pods/db" "$T/data" "$PGBIN/postgres"
    postgres=$!
    disown "$!"
    wait_for 120 sql 5432 'select 1' || bail "no Postgres: $(<"$T/spawn.$postgres.log")"
}
rows=0
commits() { sql 5432 "insert into t values ($((++rows)))"; }
has_all_rows() { outputs "$1" "$rows" sql 5432 'select count(*) from t'; }

pagefs volume create "$CSI_VOLUMES/db" >"$T/.out" 2>&1 || bail "no volume: $(<"$T/.out")"
start_driver
new_pod first || bail 'the first pod is not ready'
ok 'the driver has the pod mount' publish db
ok '... and a reader' publish reader ',"readonly":true'
chmod 755 "$T/pods/db"
# Without the templates, which are two thirds of the files.
pg_init "$T/pg" -N --wal-segsize=1 && echo 'autovacuum = off' >>"$T/pg/postgresql.conf" &&
    find "$T/pg/base" -mindepth 1 -maxdepth 1 | sort -V | head -n2 | xargs rm -r &&
    cp -a "$T/pg" "$T/pods/db" || bail 'no cluster'
start_postgres
sql 5432 'create table t (n int)'

# ---- an upgrade ----------------------------------------------------------------------------------

# A session with a temporary table, which is a scratch file. It commits all the time.
sql 5432 'create table busy (n int); create table stop ()'
spawn sql 5432 'select count(*) from kept' -c 'set temp_buffers = 100' \
    -c 'create temp table kept as select generate_series(1, 90000)' -c "do \$\$ begin
    while not exists (select from stop) loop
        insert into busy values (1); commit; perform pg_sleep(0.1);
    end loop; end \$\$"
session=$!
is_busy() { test "$(sql 5432 'select count(*) from busy')" -gt 0; }
wait_for 120 is_busy || bail "no session: $(<"$T/spawn.$session.log")"
echo early >"$T/pods/db/open"
exec {open}<>"$T/pods/db/open"
flock "$open" && rm "$T/pods/db/open"
echo first >"$T/pods/db/news" && sync "$T/pods/db/news"
reads() { test "$(<"$T/pods/reader/news")" = "$1"; }
wait_for 120 reads first
exec {reading}<"$T/pods/reader/news"
worker=$(status db .pid)

is_obstacle() { [[ $(health "$1" 2>&1) = *"$2"* ]]; }
start_pod second PAGEFS_KEY="$T/second.key" && connect second
ok "a pod that can't reach the pageservers says why" wait_for 120 is_obstacle second second.key
is "$(status db .pid)" "$worker" '... and leaves the mount alone'
echo 'never synced' >"$T/pods/db/unsynced"
cp "$PAGEFS_KEY" "$T/second.key"
ok 'when it can, it becomes ready' wait_for 120 health second
ok '... and serves the mount' served_by db second
ok '... and the reader' served_by reader second
ok '... whose old worker is gone' ended "$worker"
is "$(readlink "/proc/$(status db .pid)"/ns/{mnt,net,cgroup})" \
    "$(readlink "/proc/${pid_of[second]}"/ns/{mnt,net,cgroup})" '... from its own namespaces'
delete_pod first
ok 'Postgres goes on without the old pod' commits
is "$(metric second mount_handovers_total)" 'pagefs_csi_mount_handovers_total 2' 'a metric'
has_own_metrics() {
    curl -s --noproxy '*' "http://${address_of[second]}:9809/metrics" |
        grep '^pagefs_request_seconds_count{claim=".*",target="/.*",op="write"}'
}
ok '... and those of the mounts' wait_for 60 has_own_metrics
echo second >"$T/pods/db/new" && mv "$T/pods/db"/{new,news} && sync "$T/pods/db"
ok 'the reader still follows' wait_for 120 reads second
outputs '... and has its open file' first cat <&"$reading"
exec {reading}<&-
ok 'a mount is ended by the new pod, though Postgres has a copy of it' unpublish reader
outputs '... and nothing is left of it' db ls "$T/pods"

# ---- upgrades that fail --------------------------------------------------------------------------

handover_of() { find "/proc/$(status "$1" .pid)/fd" -lname '*pagefs-handover*' 2>/dev/null; }
handover=$(handover_of db)
worker=$(status db .pid)
flip "$handover" 1 # the format
start_pod unfit && connect unfit
ok "a version that can't continue never becomes ready" wait_for 120 is_obstacle unfit 'by a version'
is "$(status db .pid)" "$worker" '... and leaves the mount alone'
delete_pod unfit
flip "$handover" 1

for step in successor-checked successor-relieved worker-resumed; do
    pod=at-${step#*-}
    start_pod "$pod" PAGEFS_FAILPOINT="$step" && connect "$pod"
    wait_for 120 is_obstacle "$pod" 'has ended'
    ok "the new side is killed at $step: Postgres goes on" commits
    ok '... with the old pod' served_by db second
    delete_pod "$pod"
done

quietly pagefs cert volume "${PAGEFS_CA%/*}" reader '*' --role reader
start_pod weak PAGEFS_{CERT="${PAGEFS_CA%/*}/reader.pem",KEY="${PAGEFS_CA%/*}/reader.key"}
connect weak
ok 'a new worker that may not write fails' wait_for 120 is_obstacle weak 'mounts: branch 1'
ok '... and the old pod has the mount back' commits
delete_pod weak

start_pod stuck PAGEFS_FAILPOINT=successor-relieved:1:hang && connect stuck
wait_for 120 grep successor-relieved "$T/stuck.log"
end_process TERM "$driver"
kill_pod second
start_driver
has_spare() { find "/proc/$driver/fd" -lname '*/fuse' | grep -q .; }
ok 'the old pod and the driver end in the middle: the new ones hold on' wait_for 120 has_spare
kill_pod stuck

# ---- no pod --------------------------------------------------------------------------------------

spawn commits && rows=$((rows + 1))
waiting=$!
new_pod third
ok 'with all pods of the role killed, a commit only waits' wait "$waiting"
start_pod slow PAGEFS_FAILPOINT=successor-checked:1:hang && connect slow # with the mount's locks
wait_for 120 grep successor-checked "$T/slow.log"
delete_pod third
kill_pod slow
not_ok 'a pod that is deleted leaves its mounts paused' grep 'is unmounted' "$T/third.log"
start_pod fourth PAGEFS_KEY="$T/fourth.key" && connect fourth
wait_for 120 grep -F "$T/pods/db: " "$T/fourth.log"
cp "$PAGEFS_KEY" "$T/fourth.key"
ok '... and the next one continues, also if it fails at first' commits
end_process KILL "$(status db .supervisor.pid)"
ok 'a supervisor that is killed is replaced' commits
ok 'pagefs restart works' pagefs restart "$T/pods/db"

sql 5432 'insert into stop default values'
wait "$session"
outputs 'through all of this, the session has kept its temporary table' 90000 \
    cat "$T/spawn.$session.log"
outputs '... a deleted file is open' early cat <&"$open"
not_ok '... and locked' flock -n "/proc/$$/fd/$open" true
outputs "... what wasn't synced is there" 'never synced' cat "$T/pods/db/unsynced"
is "$(mounts_on db)" 1 '... and it is the same mount'
exec {open}>&-

# ---- dead mounts ---------------------------------------------------------------------------------

end_process KILL "$driver"
kill_pod fourth
ok 'with the driver killed too, the mount is dead' wait_for 120 is_dead db
start_pod fifth PAGEFS_KEY="$T/fifth.key" && connect fifth
ok 'the next pod stops Postgres' wait_for 120 ended "$postgres"
wait_for 120 grep -F "$T/pods/db: " "$T/fifth.log"
fails 1 Read-only "... and while it can't mount, nobody gets the bare directory" \
    mkdir "$T/pods/db/pg"
cp "$PAGEFS_KEY" "$T/fifth.key"
ok '... then it mounts again in place' wait_for 120 is_back db
start_postgres
has_all_rows '... with every commit'

echo 'not synced either' >"$T/pods/db/unsynced"
kill -TERM "${pid_of[fifth]}"
is_taken() { grep -q '^ShdPnd:.0*$' "/proc/$1/status"; }
wait_for 120 is_taken "${pid_of[fifth]}"
ok 'deleted while nobody else holds the mount, a pod goes on serving' commits
delete_pod fifth # the second signal stands for its time being up
ok '... and in the end stops Postgres' wait_for 120 ended "$postgres"
new_pod sixth
wait_for 120 is_back db
outputs '... with everything saved' 'not synced either' cat "$T/pods/db/unsynced"
is "$(mounts_on db)" 3 'dead mounts do not pile up'

kill_pod sixth
mount_elsewhere() { # [OPTION]
    mkdir -p "$T/other" && mount.pagefs "$CSI_VOLUMES/db" "$T/other" -o "branch=main,${1-}" \
        -o "ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY,local=$T/local,log=$T/other.log"
}
wait_for 120 mount_elsewhere || bail "no other mount: $(<"$T/other.log")"
echo other >"$T/other/news" && pagefs umount "$T/other"
new_pod seventh
is_fenced() { metric "$1" 'mounts{state="fenced"} 1'; }
ok 'a dead mount whose branch has had another writer is fenced' wait_for 120 is_fenced seventh
not_ok '... and stays away' test -e "$T/pods/db/news"
start_driver
run publish db
like "$err" '^FAILED_PRECONDITION.*delete' '... also if it is published again'
ok '... until it is unpublished' unpublish db
is "$(mounts_on db)$(find "$T/pods" "$state/mounts" -mindepth 1)" 0 '... which leaves nothing'

# ---- a frozen holder -----------------------------------------------------------------------------

publish reader ',"readonly":true' >"$T/.out" || bail 'no reader'
csi_start frozen --role node --state-dir "$state" && disown "$CSI_PID"
CSI_SOCKET=$T/node.sock
both_hold() { test "$(find "$(dir_of reader)" -name 'held.node.*' | wc -l)" = 2; }
wait_for 120 both_hold || bail 'no second holder'
kill -STOP "$CSI_PID"
ok "a frozen holder doesn't keep a mount from being unpublished" unpublish reader
is "$(mounts_on reader)$(find "$T/pods" "$state/mounts" -mindepth 1)" 0 '... and nothing is left'
end_process KILL "$CSI_PID"

# ---- mounts that can't be continued, and a reboot ------------------------------------------------

ok 'a new pod gets the branch' publish db
mount_elsewhere takeover
wait_for 120 is_fenced seventh
pagefs umount "$T/other"
publish orphan ',"readonly":true' >"$T/.out" || bail 'no reader'
publish broken ',"readonly":true' >"$T/.out" || bail 'no reader'
printf '\1' | dd of="$(handover_of broken)" bs=1 seek=16 conv=notrunc status=none # unfit
quietly pagefs volume delete --force "$CSI_VOLUMES/db"
ok 'no upgrade waits for a mount that is fenced, or whose volume or disk is gone' new_pod eighth
delete_pod seventh
ok '... after it, the fenced one is dead' wait_for 120 is_dead db
quietly pagefs volume undelete "$CSI_VOLUMES/db"
for name in orphan broken; do
    ok "... with the volume back, $name is mounted again" wait_for 120 is_back "$name"
done
for name in db orphan broken; do unpublish "$name" >"$T/.out"; done

publish db >"$T/.out"
end_process KILL "$driver"
kill_pod eighth
umount -cl "$T/pods/db"
new_pod ninth
is_empty() { test -z "$(ls "$state/mounts")"; }
ok 'after a reboot, what was kept of the mounts is removed' wait_for 120 is_empty
is "$(mounts_on db) $(find "$state/keepers" -mindepth 1 -maxdepth 1 | wc -l)" '0 1' \
    '... and nothing is mounted'
delete_pod ninth

# ---- a paused mount whose last holder is frozen; the driver waits half a minute for it -----------

if test -n "${SOAK-}"; then
    new_pod tenth && start_driver && wait_for 120 publish db || bail 'no mount'
    echo synced >"$T/pods/db/last" && sync "$T/pods/db/last" "$T/pods/db"
    wait_for 120 compgen -G "$(dir_of db)/held.node.*" || bail 'no holder'
    kill -STOP "$driver" && kill_pod tenth
    start_pod eleventh && connect eleventh
    csi_start second --role node --state-dir "$state" && disown "$CSI_PID"
    ok 'a paused mount whose last holder is frozen is unpublished' wait_for 300 unpublish db
    is "$(mounts_on db)$(find "$T/pods" "$state/mounts" -mindepth 1)" 0 '... which leaves nothing'
    ok '... and the next pod gets the branch' wait_for 120 publish db
    outputs '... with what was synced' synced cat "$T/pods/db/last"
    unpublish db >"$T/.out"
    delete_pod eleventh
fi

# ---- without hostPID -----------------------------------------------------------------------------

spawn unshare -p --kill-child --mount-proc pagefs-csi --role mounts --state-dir "$T/blind" \
    --metrics 127.0.0.1:9809
disown "$!"
address_of[blind]=127.0.0.1
ok 'a pod with a PID namespace of its own is not healthy' wait_for 120 is_obstacle blind hostPID

done_testing
