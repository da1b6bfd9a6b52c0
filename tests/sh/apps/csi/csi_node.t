#!/bin/bash
# tier: full
# The Node service of pagefs-csi, on two nodes with a mock of the API server: publishing, who may
# take a branch, inline volumes, fsGroup, statistics and the condition.
# sanitizers: yes
. "$(dirname "$0")/../../lib.sh"
need_mounts
need_namespace
need getfattr setpriv unshare
. "$(dirname "$0")/../../csi.sh"

csi_cluster
kube_mock
kube_put namespaces '' kube-system '{"metadata":{"uid":"our-cluster"}}'
csi_start a "${KUBE_OPTIONS[@]}" --inline-from 'open/*' --inline-from 'past/main@*'
driver_a=$CSI_PID
# Node b has its mounts in a process of their own.
csi_start b.mounts --role mounts --state-dir "$T/b.state"
keeper_b=$CSI_PID
csi_start b --role node "${KUBE_OPTIONS[@]}"
CSI_SOCKET=$T/a.sock
# As the kubelet's directory is, so that mounts appear in other namespaces.
mkdir "$T/pods" && mount --bind "$T/pods" "$T/pods" && mount --make-shared "$T/pods"

on() { CSI_SOCKET=$T/$1.sock "${@:2}"; } # NODE COMMAND…

# A pod has its name as its uid, and its volume at $T/pods/NAME.
pod() { kube_put pods ns "$1" "{\"metadata\":{\"uid\":\"$1\"},\"status\":{\"phase\":\"${2-}\"}}"; }

# request POD [ID [MOUNT [MORE [CONTEXT]]]]: the last three are fields, MORE and CONTEXT with a
# comma before them.
request() {
    local k=csi.storage.k8s.io
    echo "{\"volume_id\":\"${2:-$id}\",\"target_path\":\"$T/pods/$1\",\"volume_capability\":{
        \"mount\":{${3-}},\"access_mode\":{\"mode\":\"SINGLE_NODE_WRITER\"}},\"volume_context\":{
        \"$k/pod.namespace\":\"ns\",\"$k/pod.name\":\"$1\",\"$k/pod.uid\":\"$1\"${5-}}${4-}}" |
        tr -d '\n'
}
publish() { csi NodePublishVolume "$(request "$@")"; }
refused() { csi_fails "$1" "$3" NodePublishVolume "$(request "${@:4}")" "$2"; } # CODE REGEX NAME …
unpublish() {
    csi NodeUnpublishVolume "{\"volume_id\":\"${2:-$id}\",\"target_path\":\"$T/pods/$1\"}"
}
stats() { csi NodeGetVolumeStats "{\"volume_id\":\"${2:-$id}\",\"volume_path\":\"$T/pods/$1\"}"; }
is_abnormal() { stats "$1" | jq -e .volume_condition.abnormal; }
writes() { echo "$1" >>"$T/pods/$1/log" && sync "$T/pods/$1/log"; }
is_fenced() { ! head -c1 "$T/pods/$1/log"; }
process_of() { json_of .pid pagefs status "$T/pods/$1"; }
read_only=',"readonly":true'

size="\"capacity_range\":{\"required_bytes\":$((1 << 30))}"
id=$(csi CreateVolume "{\"name\":\"db\",\"volume_capabilities\":[$CSI_RW],$size}" |
    jq -r .volume.volume_id)
volume=$CSI_VOLUMES/${id%/*}
[[ $id = */main ]] || bail "no volume: $id"

# ---- requests that are refused -------------------------------------------------------------------

json .node_id b 'NodeGetInfo' on b csi NodeGetInfo
json '[.capabilities[].rpc.type] | join(" ")' \
    'GET_VOLUME_STATS VOLUME_CONDITION VOLUME_MOUNT_GROUP' 'capabilities' csi NodeGetCapabilities
refused NOT_FOUND '' 'an unknown volume' p nothing/main
refused NOT_FOUND '' 'an unknown branch' p "${id%/*}/nothing"
for flag in takeover noatime,log=/secret branch=other noisolate suid 'ro rw'; do
    refused INVALID_ARGUMENT "isn't allowed" "the flag $flag" p '' "\"mount_flags\":[\"$flag\"]"
done
refused INVALID_ARGUMENT 'whole number' 'a flag inside a value' p '' \
    '"mount_flags":["threads=\"1,takeover\""]'
not_ok '... no value is logged' grep /secret "$T/a.log"
refused INVALID_ARGUMENT 'number' 'a group by its name' p '' '"volume_mount_group":"staff"'
refused INVALID_ARGUMENT 'uid' 'a uid with options' 'p,takeover'
csi_fails FAILED_PRECONDITION 'many writers' NodePublishVolume \
    "$(request p | sed s/SINGLE_NODE_WRITER/MULTI_NODE_MULTI_WRITER/)"
outputs 'nothing is left of these' '' ls "$T/pods"

# ---- a static volume whose mount hangs -----------------------------------------------------------

static=${id%/*}/static
quietly pagefs branch create -V "$volume" static
ok 'a branch that was made by hand is published' publish hung "$static" || bail 'no mount'
process=$(process_of hung) && adopt "$process"
kill -STOP "$process"
wait_for 60 stands_still "$process"
json '[.volume_condition.abnormal, (.usage | length)]' '[true,2]' 'a mount that hangs is abnormal' \
    stats hung "$static"
unpublish hung "$static" >"$T/hung.said" 2>&1 & # it first gives the mount time to save
hung=$!

# ---- one pod -------------------------------------------------------------------------------------

pod p Running
group='"volume_mount_group":"999","mount_flags":["noatime,noexec"]'
ok 'a volume is published' publish p '' "$group" || bail 'no mount'
ok '... again' publish p '' "$group"
refused ALREADY_EXISTS 'another access mode' '... but not in another way' p '' "$group" "$read_only"
says 'rw,nosuid,nodev,noexec,noatime' 'it has its flags' grep " $T/pods/p " /proc/self/mountinfo
outputs 'it leads to no other branch' '' ls -A "$T/pods/p/.pagefs"
outputs 'fsGroup gets the root' '999 2775' stat -c '%g %a' "$T/pods/p"
ok '... and can make a data directory' setpriv --reuid 999 --regid 998 --groups 999 \
    sh -c "cd '$T/pods/p' && mkdir -m 700 data && : >data/PG_VERSION"
(umask 77 && cd "$T/pods/p" && mkdir own && : >own/file && ln -s ../data own/link)
says " $((1 << 20))\$" 'df shows the size of the claim' df -k --output=size "$T/pods/p"
json '[.usage[0].total, .usage[0].total - .usage[0].used >= .usage[0].available,
    .usage[1].unit, .volume_condition.abnormal]' "[$((1 << 30)),true,\"INODES\",false]" \
    'so do the statistics' stats p
fails 5 NOT_FOUND '... which know whose path it is' stats p other/main
ok 'unpublishing another volume there' unpublish p other/main
ok '... leaves this one' writes p

# ---- readers -------------------------------------------------------------------------------------

snapshot=$(csi CreateSnapshot "{\"name\":\"s\",\"source_volume_id\":\"$id\"}" |
    jq -r .snapshot.snapshot_id)
ok 'a reader is published beside the writer' on b publish r '' '' "$read_only"
ok 'so is a snapshot' publish s "$snapshot"
writes p
ok 'the reader follows' wait_for 60 cmp "$T/pods/"{p,r}/log
outputs '... the snapshot stays' p cat "$T/pods/s/log"
fails 1 'Read-only.*Read-only' '... and neither writes' touch "$T/pods/"{r,s}/file
json '.usage[0].total' $((1 << 30)) 'a reader has the size, too' on b stats r
ok 'they are unpublished' on b unpublish r && unpublish s "$snapshot" >"$T/.out"

# ---- a second pod --------------------------------------------------------------------------------

pod q Pending
on b refused FAILED_PRECONDITION 'written by pod ns/p on node a' 'a second writer is refused' q
refused FAILED_PRECONDITION 'written by pod ns/p' '... also on the same node' q
kube_put pods ns p '{"metadata":{"uid":"p","deletionTimestamp":"2026-01-01T00:00:00Z"}}'
on b refused FAILED_PRECONDITION 'written by' '... while the first is being deleted' q
kube_delete pods ns p
for status in 500 403 404; do
    kube_status "$status"
    on b refused UNAVAILABLE "can't tell" "... and while the API server says $status" q
done
kube_status
on b refused FAILED_PRECONDITION 'deleted or has ended' 'a pod that is gone takes nothing' nobody
ok 'the first has written all the time' writes p

# ---- takeovers -----------------------------------------------------------------------------------

pod q2 Pending
publish q '' '"volume_mount_group":"1000"' >"$T/q.said" 2>&1 &
on b publish q2 '' '"volume_mount_group":"1000"' >"$T/q2.said" 2>&1
second=$?
wait $!
first=$?
like "$first $second" '^(0 9|9 0)$' 'of two new pods at once, one takes over' ||
    bail "$(cat "$T"/q*.said)"
if test "$first" = 0; then new=q node=a; else new=q2 node=b; fi
outputs '... with all that was synced' $'p\np\np' cat "$T/pods/$new/log"
outputs '... and fsGroup leaves the data directory alone' $'1000 2775\n999 2700' \
    stat -c '%g %a' "$T/pods/$new"{,/data}
outputs '... but reaches other files' $'1000 2770\n1000 660' \
    stat -c '%g %a' "$T/pods/$new"/own{,/file}
ok 'the old mount is fenced' wait_for 60 is_fenced p
wait_for 60 is_abnormal p
json .volume_condition.message\|test\(\"another\"\) true '... which its condition says' stats p
refused FAILED_PRECONDITION 'delete this pod' "... and it doesn't come back" p '' "$group"
ok '... but is unpublished' unpublish p
ok '... which leaves the new one' writes "$new"
refused FAILED_PRECONDITION "written by pod ns/$new" '... as the holder' p

# Node b stalls when it has decided to take over. Meanwhile its pod is replaced on node a.
on "$node" unpublish "$new" >"$T/.out"
pod old Running && pod slow Pending && pod last Pending
publish old >"$T/.out"
kube_delete pods ns old
kill -STOP "$keeper_b"
on b publish slow >"$T/slow.said" 2>&1 &
slow=$!
wait_for 60 grep 'pod ns/old on node a is gone' "$T/b.log"
on b csi_fails ABORTED 'a second call about the volume' NodePublishVolume "$(request q)"
kube_put pods ns slow '{"metadata":{"uid":"another-of-that-name"}}'
ok 'a pod takes over from one whose name is in use again' publish last
kill -CONT "$keeper_b"
wait "$slow"
like "$(<"$T/slow.said")" ^FAILED_PRECONDITION 'a takeover that has stalled fails'
ok '... and fences nobody' writes last
not_ok '... and leaves nothing' test -e "$T/pods/slow"
unpublish old >"$T/.out"

# The same, but the branch is free by the time the mount arrives.
pod slow Pending && pod between Pending && kube_delete pods ns last
kill -STOP "$keeper_b"
on b publish slow >"$T/slow.said" 2>&1 &
slow=$!
wait_for 60 grep 'pod ns/last on node a is gone' "$T/b.log"
kube_delete pods ns slow
publish between >"$T/.out" && unpublish between >"$T/.out" && unpublish last >"$T/.out"
kill -CONT "$keeper_b"
wait "$slow"
like "$(<"$T/slow.said")" 'deleted or has ended' 'a pod that was replaced keeps no free branch'
not_ok '... and leaves nothing' test -e "$T/pods/slow"

# Holders that may still be at work, although no running pod has their uid.
pod job Running && publish job >"$T/.out" && pod job Succeeded && pod last Running
on b refused FAILED_PRECONDITION 'another mount' 'a pod that has ended may save its files' last
umount -cl "$T/pods/job" # as by a shutdown
ok '... but holds nothing without its mount' wait_for 60 on b publish last
unpublish job >"$T/.out" && on b unpublish last >"$T/.out"
static_pod=$(printf %032d 1)
publish "$static_pod" >"$T/.out"
on b refused FAILED_PRECONDITION 'another mount' "a static pod isn't taken for gone" last
unpublish "$static_pod" >"$T/.out" && on b unpublish last >"$T/.out"
csi_start c "${KUBE_OPTIONS[@]}"
driver_c=$CSI_PID CSI_SOCKET=$T/a.sock
kube_status 500 && on c publish stranger >"$T/.out" && kube_status
refused FAILED_PRECONDITION 'another mount' "nor is a pod whose cluster isn't known" last
on c unpublish stranger >"$T/.out"
publish last >"$T/.out"

# The holder's pod is gone, but somebody else has the branch.
mkdir "$T/hand"
mount.pagefs "$volume" "$T/hand" -o "branch=main,takeover,local=$T/hand.state,log=$T/hand.log" \
    -o "ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY" </dev/null
umount -cl "$T/pods/last" # as by a reboot
refused FAILED_PRECONDITION 'another mount' 'the holder takes nothing from a mount by hand' last
on b refused FAILED_PRECONDITION 'written by pod ns/last' '... and stays the holder' q
kube_delete pods ns last
on b refused FAILED_PRECONDITION 'another mount' "a stale holder costs another writer nothing" q
ok '... who goes on' sync "$T/hand/log"
chown 999:0 "$T/hand" && chmod 00700 "$T/hand" && : >"$T/hand/PG_VERSION"
quietly pagefs umount "$T/hand"
unpublish last >"$T/.out"
ok '... until it has ended' publish q '' '"volume_mount_group":"999"'
outputs 'a root that is a data directory keeps its mode' '999 700' stat -c '%g %a' "$T/pods/q"

# Another cluster on the same pageservers doesn't know this one's pods.
kube_put namespaces '' kube-system '{"metadata":{"uid":"their-cluster"}}'
kube_delete pods ns q
on c refused FAILED_PRECONDITION 'another mount' "another cluster takes no pod for gone" q2
end_process TERM "$driver_c"
kube_put namespaces '' kube-system '{"metadata":{"uid":"our-cluster"}}'
pod q Running

echo unsynced >"$T/pods/q/unsynced"
ok 'a pod is unpublished' unpublish q
ok '... again' unpublish q
not_ok '... and its directory is gone' test -e "$T/pods/q"
if test -n "${SOAK-}"; then # the driver waits half a minute
    publish q >"$T/.out" && kill -STOP "$(process_of q)" || bail 'no mount'
    ok 'a pod whose mount is frozen is unpublished' wait_for 300 unpublish q
    ok '... with a warning' grep "pods/q: what wasn't synced may be lost" "$T/a.log"
fi
ok 'the next needs no takeover' on b publish q2
outputs '... and has even what was not synced' unsynced cat "$T/pods/q2/unsynced"

# ---- inline volumes ------------------------------------------------------------------------------

inline() { echo ",\"csi.storage.k8s.io/ephemeral\":\"true\",$1"; }
branches() { json_of '[.branches[] | select(.name != "" and .name != null)] | length' \
    pagefs branch list -V "$volume"; }
claim() { kube_put persistentvolumeclaims "$1" "$2" \
    "{\"metadata\":{\"uid\":\"$1-$2\"},\"spec\":{\"volumeName\":\"pv\"}}"; }
kube_put persistentvolumes '' pv "{\"spec\":{\"csi\":{\"driver\":\"csi.pagefs.io\",
    \"volumeHandle\":\"$id\"},
    \"claimRef\":{\"namespace\":\"ns\",\"name\":\"db\",\"uid\":\"ns-db\"}}}"
claim ns db && claim ns unbound && claim other theirs && pod i Running

refused NOT_FOUND '' "inline: another namespace's claim" i csi-1 '' '' \
    "$(inline '"claim":"theirs"')"
refused INVALID_ARGUMENT '' '... also by a path' i csi-1 '' '' \
    "$(inline '"claim":"../../other/persistentvolumeclaims/theirs"')"
refused FAILED_PRECONDITION bound "... a claim that only names a volume" i csi-1 '' '' \
    "$(inline '"claim":"unbound"')"
refused PERMISSION_DENIED inline-from '... an id' i csi-1 '' '' "$(inline "\"from\":\"$id\"")"
refused NOT_FOUND source '... one that is allowed, but missing' i csi-1 '' '' \
    "$(inline '"from":"open/main"')"
refused PERMISSION_DENIED 'open/main@\*' '... its past' i csi-1 '' '' \
    "$(inline '"from":"open/main","point":"-1h"')"
refused NOT_FOUND source '... unless that is allowed, too' i csi-1 '' '' \
    "$(inline '"from":"past/main","point":"-1h"')"
refused INVALID_ARGUMENT attribute '... a misspelling' i csi-1 '' '' "$(inline '"clam":"db"')"

point=$(getfattr --absolute-names --only-values -n user.pagefs.point "$T/pods/q2")
rm "$T/pods/q2/unsynced" && sync "$T/pods/q2"
mine=$(inline "\"claim\":\"db\",\"point\":\"${point#*@}\"")
ok 'an inline volume is published' publish i csi-1 '' '' "$mine"
outputs '... as its source was' unsynced cat "$T/pods/i/unsynced"
ok '... and is written' writes i
not_ok '... apart from that' grep -x i "$T/pods/q2/log"
kube_delete persistentvolumeclaims ns db
ok '... also again, when its claim is gone' publish i csi-1 '' '' "$mine"
json '.entries | length' 1 '... and is not listed' csi ListVolumes
is "$(branches)" 3 'it is a branch'
ok '... that goes with the pod' unpublish i csi-1
is "$(branches)" 2 '... for good'

# The pod of a read-only one is deleted, and its node never says anything again.
claim ns db && pod lost Running
on b publish lost csi-2 '' "$read_only" "$(inline '"claim":"db"')" >"$T/.out"
publish i csi-1 '' "$read_only" "$(inline '"claim":"db"')" >"$T/.out"
kube_delete pods ns lost
csi_start controller --role controller "${KUBE_OPTIONS[@]}"
ok "the controller deletes that of a lost node" \
    wait_for 60 grep 'deleted inline volume.*ns/lost' "$T/controller.log"
end_process TERM "$CSI_PID"
CSI_SOCKET=$T/a.sock
is "$(branches)" 3 '... and no other'
ok '... whose node may still come back' on b unpublish lost csi-2
unpublish i csi-1 >"$T/.out"

# ---- mounts that are dead, blind or hang ---------------------------------------------------------

ok 'a mount that hangs is unpublished' wait "$hung"
ok '... and its branch is free' publish r "$static"
end_process KILL "$(json_of .supervisor.pid pagefs status "$T/pods/r")" "$(process_of r)"
ok 'so is one whose processes were killed' unpublish r "$static"
on b unpublish q2 >"$T/.out"

# Without Kubernetes, and in a pid namespace from which this shell can't be seen.
spawn unshare --pid --fork --mount-proc --propagation unchanged --kill-child pagefs-csi \
    --endpoint "unix://$T/blind.sock" --volumes "$CSI_VOLUMES" --state-dir "$T/blind.state"
blind=$!
wait_for 120 test -S "$T/blind.sock"
CSI_SOCKET=$T/blind.sock
ok 'a driver without hostPID publishes' publish p
fails 1 'not permitted' "... but nobody whom it can't see may write" writes p
json '.volume_condition | [.abnormal, (.message | test("hostPID"))]' '[true,true]' \
    '... and the condition says why' stats p
refused FAILED_PRECONDITION "published for writing at $T/pods/p" \
    'without Kubernetes, a second writer is refused, too' q
unpublish p >"$T/.out"
end_process KILL "$blind"

outputs 'no target is left' '' ls "$T/pods"
end_process TERM "$driver_a" "$keeper_b"

done_testing
