#!/bin/bash
# tier: integration
# sanitizers: yes
# pagefs-csi as one process without Kubernetes keeps to the specification of CSI. This makes each
# check of csi-sanity that applies to the driver's capabilities, on fewer volumes. Then its command
# line, registration, health, metrics and log.
. "$(dirname "$0")/../../lib.sh"
need_mounts
need curl promtool
. "$(dirname "$0")/../../csi.sh"

csi_cluster
metrics=127.0.0.1:$(free_port)
csi_start one --metrics "$metrics" -v

GiB=$((1 << 30)) size=$((10 << 30))
secrets='"secrets":{"password":"open-sesame"}'
caps="\"volume_capabilities\":[$CSI_RW]"
unknown=fake-vol-id-1a2b3c4d
printf -v longest 'Sanity-%0121d' 7

# field NAME: its first value in the last reply.
field() { [[ $out =~ \"$1\":\"?([^\",\}]*) ]] && echo "${BASH_REMATCH[1]}"; }
count() { json '.entries | length' "$@"; } # WANTED NAME COMMAND…
invalid() { csi_fails INVALID_ARGUMENT "$1 $2" "$1" "{${3-}}" .; }
missing() { csi_fails NOT_FOUND "$1 $2" "$1" "{$3}" .; }

# volume NAME [FIELDS] and snapshot NAME SOURCE print requests.
volume() {
    echo "{\"name\":\"$1\",$caps,$secrets,\"capacity_range\":{\"required_bytes\":$size}${2:+,$2}}"
}
snapshot() { echo "{\"name\":\"$1\",\"source_volume_id\":\"$2\",$secrets}"; }
exactly() { echo "\"capacity_range\":{\"required_bytes\":$1,\"limit_bytes\":$1}"; }
of_volume() { echo "\"volume_content_source\":{\"volume\":{\"volume_id\":\"$1\"}}"; }
of_snapshot() { echo "\"volume_content_source\":{\"snapshot\":{\"snapshot_id\":\"$1\"}}"; }

# ---- Identity and capabilities -------------------------------------------------------------------

says '"name":"csi.pagefs.io","vendor_version":"[0-9]' 'name and version' csi GetPluginInfo
says '"ready":\{"value":true' 'Probe' csi Probe
json '[.capabilities[][].type]' '["CONTROLLER_SERVICE","ONLINE"]' 'capabilities of the plugin' \
    csi GetPluginCapabilities
# A further capability brings further checks.
listed='[.capabilities[].rpc.type] | sort | join(" ")'
json "$listed" "CLONE_VOLUME CREATE_DELETE_SNAPSHOT CREATE_DELETE_VOLUME EXPAND_VOLUME GET_VOLUME \
LIST_SNAPSHOTS LIST_VOLUMES VOLUME_CONDITION" '... of the controller' csi ControllerGetCapabilities
json "$listed" 'GET_VOLUME_STATS VOLUME_CONDITION VOLUME_MOUNT_GROUP' '... of the node' \
    csi NodeGetCapabilities
says '"node_id":"one","max_volumes_per_node":[0-9]' 'NodeGetInfo' csi NodeGetInfo
for method in ControllerPublishVolume ControllerUnpublishVolume ControllerModifyVolume GetCapacity \
    NodeStageVolume NodeUnstageVolume; do
    csi_fails UNIMPLEMENTED "no $method" $method '{}' .
done

# ---- volumes -------------------------------------------------------------------------------------

invalid CreateVolume 'without a name' "$secrets"
invalid CreateVolume 'without capabilities' '"name":"a"'
count 0 'no volumes at first' csi ListVolumes
says "\"capacity_bytes\":$size," 'a volume of an exact size' \
    csi CreateVolume "$(volume Sanity-0A1B2C3D "$(exactly $size)")" || bail 'no volume'
a=$(field volume_id)
says "\"capacity_bytes\":$size,\"volume_id\":\"$a\"" '... again' \
    csi CreateVolume "$(volume Sanity-0A1B2C3D)"
csi_fails ALREADY_EXISTS '... but not of another size' CreateVolume \
    "$(volume Sanity-0A1B2C3D "$(exactly $((2 * size)))")" .
says '"volume_id":"[^"]{1,128}"' 'one with the longest name and no size' \
    csi CreateVolume "{\"name\":\"$longest\",$caps}"
b=$(field volume_id)
json '[.entries[].volume.volume_id] | sort' "$(jq -cn "[\"$a\",\"$b\"] | sort")" \
    'both are listed' csi ListVolumes
count 1 '... also one by one' csi ListVolumes '{"max_entries":1}'
first=$(field volume_id)
count 1 '... with a token' csi ListVolumes "{\"starting_token\":\"$(field next_token)\"}"
unlike "$out" "\"$first\"|next_token\":\"[^\"]" '... after which the list ends'
for token in invalid-token 7; do
    csi_fails ABORTED "the token $token" ListVolumes "{\"starting_token\":\"$token\"}" .
done

invalid ValidateVolumeCapabilities 'without an id' "$secrets"
invalid ValidateVolumeCapabilities 'without capabilities' "\"volume_id\":\"$a\""
missing ValidateVolumeCapabilities 'of an unknown volume' "\"volume_id\":\"$unknown\",$caps"
says '"confirmed":.*SINGLE_NODE_WRITER' 'capabilities are confirmed' \
    csi ValidateVolumeCapabilities "{\"volume_id\":\"$a\",$caps}"

larger="\"capacity_range\":{\"required_bytes\":$((size + GiB))},\"volume_capability\":$CSI_RW"
invalid ControllerExpandVolume 'without an id' "$larger"
invalid ControllerExpandVolume 'without a size' "\"volume_id\":\"$b\""
says "\"capacity_bytes\":$((size + GiB))," 'a volume is expanded' \
    csi ControllerExpandVolume "{\"volume_id\":\"$b\",$larger}"

# ---- snapshots and clones ------------------------------------------------------------------------

invalid CreateSnapshot 'without a name' '"source_volume_id":"testId"'
invalid CreateSnapshot 'without a source' '"name":"name"'
count 0 'no snapshots at first' csi ListSnapshots
whole="\"source_volume_id\":\"$a\",\"creation_time\":\\{\"seconds\":[1-9].*\"ready_to_use\":true"
says "$whole" 'a snapshot' csi CreateSnapshot "$(snapshot Snap-0A1B "$a")"
snapshots=("$(field snapshot_id)")
outputs '... again' "$out" csi CreateSnapshot "$(snapshot Snap-0A1B "$a")"
csi_fails ALREADY_EXISTS '... but not of another volume' CreateSnapshot \
    "$(snapshot Snap-0A1B "$b")" .
for name in "$longest" s2 s3 s4; do
    says '"snapshot_id":"[^"]{1,128}"' "a snapshot whose name has ${#name} bytes" \
        csi CreateSnapshot "$(snapshot "$name" "$b")"
    snapshots+=("$(field snapshot_id)")
done

count 5 'all are listed' csi ListSnapshots
for filter in "\"snapshot_id\":\"${snapshots[0]}\"" "\"source_volume_id\":\"$a\""; do
    count 1 "one is found by ${filter%%:*}" csi ListSnapshots "{$filter,$secrets}"
    like "$out" "\"snapshot_id\":\"${snapshots[0]}\",$whole" '... the right one'
    count 0 '... none by an unknown one' csi ListSnapshots "{${filter%%:*}:\"$unknown\"}"
done
count 2 'the first page' csi ListSnapshots '{"max_entries":2}'
count 3 '... and the rest' csi ListSnapshots "{\"starting_token\":\"$(field next_token)\"}"

says "$(of_snapshot "${snapshots[0]}" | sed 's/volume_//; s/[{}]/./g')" 'a snapshot is restored' \
    csi CreateVolume "$(volume Restored "$(of_snapshot "${snapshots[0]}")")"
restored=$(field volume_id)
says "$(of_volume "$a" | sed 's/volume_//; s/[{}]/./g')" 'a volume is cloned' \
    csi CreateVolume "$(volume Cloned "$(of_volume "$a")")"
cloned=$(field volume_id)
csi_fails NOT_FOUND 'an unknown snapshot is not' CreateVolume \
    "$(volume c "$(of_snapshot non-existing-snapshot-id)")" .
csi_fails NOT_FOUND '... nor an unknown volume' CreateVolume \
    "$(volume c "$(of_volume $unknown)")" .
count 4 '... and they leave nothing in the list' csi ListVolumes

# ---- Node ----------------------------------------------------------------------------------------

mkdir "$T/pod"
target=$T/pod/target
publish() {
    csi NodePublishVolume "{\"volume_id\":\"$1\",\"target_path\":\"${2:-$target}\",
        \"volume_capability\":$CSI_RW,$secrets}"
}
unpublish() { csi NodeUnpublishVolume "{\"volume_id\":\"$1\",\"target_path\":\"$target\"}"; }

invalid NodePublishVolume 'without an id' "$secrets"
invalid NodePublishVolume 'without a target' "\"volume_id\":\"$unknown\""
invalid NodePublishVolume 'without a capability' \
    "\"volume_id\":\"$unknown\",\"target_path\":\"$target\""
invalid NodeUnpublishVolume 'without an id'
invalid NodeUnpublishVolume 'without a target' "\"volume_id\":\"$unknown\""
invalid NodeGetVolumeStats 'without an id' '"volume_path":"some/path"'
invalid NodeGetVolumeStats 'without a path' "\"volume_id\":\"$unknown\""
missing NodeGetVolumeStats 'of an unknown volume' \
    "\"volume_id\":\"$unknown\",\"volume_path\":\"some/path\""

ok 'a volume is published' publish "$a"
ok '... again' publish "$a"
is "$(mounts_below "$T/pod")" "$target" '... as one mount'
says '"usage":\[\{' '... with statistics' \
    csi NodeGetVolumeStats "{\"volume_id\":\"$a\",\"volume_path\":\"$target\"}"
missing NodeGetVolumeStats 'at another path' "\"volume_id\":\"$a\",\"volume_path\":\"some/path\""
fails 9 '^FAILED_PRECONDITION: .' 'a second writer is refused' publish "$a" "$T/pod/other_target"
ok 'it is unpublished' unpublish "$a"
outputs '... and the target is removed' '' ls -A "$T/pod"
ok '... again' unpublish "$a"
ok '... and so is one that never was published' unpublish "$b"
ok 'the target can be used for another volume' publish "$cloned"
ok '... which is unpublished' unpublish "$cloned"

# ---- deleting ------------------------------------------------------------------------------------

delete() { csi DeleteVolume "{\"volume_id\":\"$1\",$secrets}"; }
delete_snapshot() { csi DeleteSnapshot "{\"snapshot_id\":\"$1\",$secrets}"; }

invalid DeleteVolume 'without an id' "$secrets"
invalid DeleteSnapshot 'without an id' "$secrets"
ok 'an unknown volume counts as deleted' delete fake-vol-id
ok '... and an unknown snapshot' delete_snapshot reallyfakesnapshotid
ok 'a volume is deleted before its snapshot and clones' delete "$a"
count 3 '... and leaves the list at once' csi ListVolumes
ok '... again' delete "$a"
ok '... and it can still be unpublished' unpublish "$a"
ok 'a snapshot is deleted before its clone' delete_snapshot "${snapshots[0]}"
count 4 '... and leaves the list at once' csi ListSnapshots
for id in "${snapshots[@]}"; do ok 'a snapshot is deleted' delete_snapshot "$id"; done
for id in "$b" "$restored" "$cloned"; do ok 'a volume is deleted' delete "$id"; done
count 0 'no volume is left' csi ListVolumes
count 0 '... and no snapshot' csi ListSnapshots
outputs '... also for the pageservers' '' pagefs volume list -H
ok 'a name can be used again' csi CreateVolume "$(volume Sanity-0A1B2C3D)"

# ---- registration, health, metrics, the log ------------------------------------------------------

get() { curl -s --noproxy '*' -w '%{stderr}%{http_code}' "http://$metrics/$1"; }

outputs 'it tells the kubelet what it is' \
    '{"type":"CSIPlugin","name":"csi.pagefs.io","endpoint":"","supported_versions":["1.0.0"]}' \
    csi GetInfo
quietly csi NotifyRegistrationStatus '{"error":"no room"}'
tells 0 'kubelet has refused.*no room.*503$' 'a refusal fails /health' get health
csi_fails FAILED_PRECONDITION '... and Probe' Probe '{}' 'no room'
quietly csi NotifyRegistrationStatus '{"plugin_registered":true}'
tells 0 '^ok200$' '... until it is registered' get health
says 'calls_total.method="CreateVolume",code="ALREADY_EXISTS". 1' 'calls are counted' get metrics
ok '... in a form that Prometheus accepts' promtool check metrics <<<"$out"
ok 'failed calls are logged' grep -q 'level=warn .*CreateVolume.*ALREADY_EXISTS' "$T/one.log"
not_ok 'no secret is written anywhere' grep -rlF open-sesame "$T"/one.{log,state} "$T/cluster"

# ---- the command line ----------------------------------------------------------------------------

refused() { fails "$1" "$2" "$2" pagefs-csi --state-dir "$T/other.state" "${@:3}"; }
refused 2 'Add --endpoint' --volumes "$CSI_VOLUMES"
refused 2 'takes a socket' --volumes "$CSI_VOLUMES" --endpoint tcp://127.0.0.1:1
refused 2 'Add --volumes' --endpoint "$T/other.sock"
refused 2 "without a volume's name" --endpoint "$T/other.sock" --volumes "$CSI_VOLUMES/shop"
refused 2 '--role is' --role boss
refused 1 'another process is listening' --role controller --endpoint "$CSI_SOCKET" \
    --volumes "$CSI_VOLUMES"

kill "$CSI_PID"
ok 'SIGTERM ends it' wait "$CSI_PID"
ok '... and its socket is gone' test ! -e "$CSI_SOCKET"
done_testing
