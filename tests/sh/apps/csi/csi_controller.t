#!/bin/bash
# tier: full
# sanitizers: address
# The Controller service on real pageservers: what claims, clones and snapshots are in pagefs, and
# that nothing is left of them after crashes. test_csi_claim has all orders of two controllers'
# steps, and csi_spec.t what CSI demands of any driver.
. "$(dirname "$0")/../../lib.sh"
need_mounts
. "$(dirname "$0")/../../csi.sh"
cd "$T" || exit

GIB=$((1 << 30))
csi_cluster
kube_mock
csi_start other --role controller
other=$CSI_SOCKET
csi_start one --role controller "${KUBE_OPTIONS[@]}"
one=$CSI_SOCKET one_pid=$CSI_PID

# Requests: wish NAME [FIELD…], and fields for it.
wish() {
    local IFS=,
    printf '{"name":"%s","volume_capabilities":[%s]%s}' "$1" "$CSI_RW" "${2:+,${*:2}}"
}
size() { printf '"capacity_range":{"required_bytes":%s,"limit_bytes":%s}' "$1" "${2-0}"; }
from() {
    local kind=volume
    [[ $1 != *@* ]] || kind=snapshot
    printf '"volume_content_source":{"%s":{"%s_id":"%s"}}' "$kind" "$kind" "$1"
}
point() { printf '"parameters":{"point":"%s"}' "$1"; }
about() { printf '{"%s_id":"%s"%s}' "$1" "$2" "${3:+,$3}"; } # volume|snapshot ID [FIELD]
snapshot_of() { printf '{"name":"%s","source_volume_id":"%s"}' "$1" "$2"; }

id_in() { [[ $1 =~ \"(snapshot|volume)_id\":\ ?\"([^\"]*) ]] && echo "${BASH_REMATCH[2]}"; }
create() { id_in "$(csi CreateVolume "$(wish "$@")")"; }
snap() { id_in "$(csi CreateSnapshot "$(snapshot_of "$@")")"; }
delete() {
    local id
    for id in "$@"; do
        case $id in
        *@*) csi DeleteSnapshot "$(about snapshot "$id")" || return ;;
        *) csi DeleteVolume "$(about volume "$id")" || return ;;
        esac
    done
}

in_volume() { pagefs "${@:2}" -V "$CSI_VOLUMES/${1%%[/@]*}"; } # ID COMMAND…
branches() { in_volume "$1" branch list -H | cut -f1 | sed 's/\.[0-9a-f]*$//' | sort | xargs; }
limits() {
    in_volume "$1" branch list -j | jq -r --arg name "${1#*/}" \
        '.branches[] | select(.name == $name) |
        "\(.capacity_bytes) \(.keep_bytes) \(.keep_ns / 1e9)"'
}
# All volumes and records.
remains() {
    pagefs volume list -H | cut -f1 &&
        tail -qn+2 "$T"/cluster/volumes/.registry/records/*/* | jq -r '.records | keys[]'
}
has_no_remains() { test -z "$(remains)"; }

mount_claim() { # ID [OPTION]: at $T/m
    mkdir -p m
    mount.pagefs "$CSI_VOLUMES/${1%/*}" "$T/m" \
        -o "ca=$PAGEFS_CA,cert=$PAGEFS_CERT,key=$PAGEFS_KEY" \
        -o "branch=${1#*/},local=$T/m.state,log=$T/m.log" </dev/null || bail 'no mount'
    daemon_of["$T/m"]=$(sed -n 's/^pid=//p' "$T"/m.state*/lock | tail -n1)
    adopt "${daemon_of["$T/m"]}"
}
write() { echo "$1" >m/file && sync m/file; }
content() { in_volume "$1" cat "${1#*[/@]}:file"; }

# ---- claims and their classes --------------------------------------------------------------------

pvc='pvc-0b8e7f5c-31a4-4d2e-9c6f-5a7d8e9f0a1b'
class='"parameters":{"retention":"2h","historyPercent":"25","pageSize":"4K"}'
db=$(create $pvc "$(size 1000000000)" "$class")
like "$db" "^$pvc\\.[0-9a-f]{8}/main$" 'a claim is a volume with its name' || bail 'nothing to test'
is "$(limits "$db")" '1000000000 250000000 7200' '... and the size and history of its class'
json '.branches[0].quota_bytes' 0 '... and no quota' in_volume "$db" branch list -j
json '.volumes[0].page_size' 4096 '... and its page size' pagefs volume list -j
is "$(CSI_SOCKET=$other create $pvc "$(size 1000)" "$class")" "$db" 'another controller finds it'
csi_fails ALREADY_EXISTS '... but not with other parameters' CreateVolume "$(wish $pvc)" parameters
csi_fails ALREADY_EXISTS '... or a source' CreateVolume \
    "$(wish $pvc "$class" "$(from "$db")")" source
for bad in '"retension":"1d"' '"retention":"7"' '"historyPercent":"0"' '"pageSize":"5K"'; do
    csi_fails INVALID_ARGUMENT "$bad is refused" CreateVolume "$(wish x "\"parameters\":{$bad}")" \
        'the parameter'
done
many='{"mount":{},"access_mode":{"mode":"MULTI_NODE_MULTI_WRITER"}}'
csi_fails INVALID_ARGUMENT 'many writers' CreateVolume "$(CSI_RW=$many wish x)" ReadWriteOnce
json '[.confirmed == null, (.message | test("one writer"))]' '[true,true]' '... are not confirmed' \
    csi ValidateVolumeCapabilities "$(about volume "$db" "\"volume_capabilities\":[$many]")"

# ---- clones, snapshots and points ----------------------------------------------------------------

mount_claim "$db"
write first
sleep 1.1 # a time is exact to a second
then=$(now)
sleep 1.1
write second
nightly=$(snap nightly "$db")
write third
clone=$(create 'a clone/of @ it' "$(size 1000)" "$(from "$db")")
like "$clone" "^${db%/*}/acloneofit_[0-9a-f]{16}\\.[0-9a-f]{8}$" \
    'a clone is a branch, whatever its name'
is "$(content "$clone")" third '... with all that a writer has synced'
is "$(limits "$clone")" '1000000000 500000000 604800' "... and at least its source's size"
csi_fails OUT_OF_RANGE '... which no limit may be below' CreateVolume \
    "$(wish x "$(size 1000 1000)" "$(from "$db")")"
restored=$(create restored "$(from "$nightly")")
is "$(content "$restored")" second 'a restore has the state of the snapshot'
past=$(create past "$(from "$db")" "$(point "$then")")
is "$(content "$past")" first "a clone from the class's point"

of_claim='"parameters":{"csi.storage.k8s.io/pvc/name":"c","csi.storage.k8s.io/pvc/namespace":"n"}'
annotated=$(wish annotated "$(from "$db")" "$of_claim")
kube_put persistentvolumeclaims n c \
    "{\"metadata\":{\"annotations\":{\"csi.pagefs.io/point\":\"$then\"}}}"
kube_status 500
csi_fails UNAVAILABLE 'no clone while its annotation is unknown' \
    CreateVolume "$annotated" annotation
kube_status
noted=$(id_in "$(csi CreateVolume "$annotated")")
is "$(content "$noted")" first "a clone from the claim's annotation"
again=$(create again "$(from "$nightly")" "$of_claim")
is "$(content "$again")" second '... which a restore from a snapshot ignores'
role_of() {
    pagefs branch list -jV "${1%%/*}" | jq -r ".branches[] | select(.name == \"${1#*/}\").role"
}
is "$(role_of "$noted")/$(role_of "$again")" copy/copy 'a clone and a restored claim hold copies'
quietly csi DeleteVolume "$(about volume "$again")"
kube_put persistentvolumeclaims n c '{"metadata":{"annotations":{"csi.pagefs.io/role":"original"}}}'
again=$(create named "$(from "$nightly")" "$of_claim")
is "$(role_of "$again")" original '... unless an annotation names them originals'
quietly csi DeleteVolume "$(about volume "$again")"
kube_put persistentvolumeclaims n c '{"metadata":{"annotations":{"csi.pagefs.io/role":"orignal"}}}'
csi_fails INVALID_ARGUMENT '... and a mistyped one is refused' \
    CreateVolume "$(wish mistyped "$(from "$nightly")" "$of_claim")" 'original or copy'
kube_delete persistentvolumeclaims n c
is "$(id_in "$(csi CreateVolume "$annotated")")" "$noted" '... is found when the claim is gone'

before=$(remains)
csi_fails OUT_OF_RANGE 'a point before the history' CreateVolume \
    "$(wish x "$(from "$db")" "$(point -1h)")" 'history begins'
csi_fails INVALID_ARGUMENT 'a bad point' CreateVolume "$(wish x "$(from "$db")" "$(point soon)")"
csi_fails INVALID_ARGUMENT 'a point of a snapshot' CreateVolume \
    "$(wish x "$(from "$nightly")" "$(point -1s)")" 'one state'
csi_fails INVALID_ARGUMENT 'a point of nothing' CreateVolume "$(wish x "$(point -1s)")" source
is "$(remains)" "$before" '... leave nothing'

listed=() token=
while page=$(csi ListVolumes "{\"max_entries\":2,\"starting_token\":\"$token\"}"); do
    mapfile -t -O ${#listed[@]} listed < <(jq -r '.entries[].volume.volume_id' <<<"$page")
    token=$(jq -r .next_token <<<"$page")
    test -n "$token" || break
done
is "$(printf '%s\n' "${listed[@]}" | sort)" \
    "$(printf '%s\n' "$db" "$clone" "$restored" "$past" "$noted" | sort)" \
    'pages list each claim once'
json '.entries[].snapshot | [.snapshot_id, .source_volume_id, .size_bytes]' \
    "[\"$nightly\",\"$db\",1000000000]" 'the list of snapshots' csi ListSnapshots

# ---- deleting ------------------------------------------------------------------------------------

csi_fails FAILED_PRECONDITION 'a claim with a writer stays' DeleteVolume "$(about volume "$db")" \
    'mounted writable'
umount_vol "$T/m"
quietly in_volume "$db" snapshot hold "${nightly#*@}" audit
csi_fails FAILED_PRECONDITION 'a held snapshot stays' DeleteSnapshot \
    "$(about snapshot "$nightly")" audit
quietly in_volume "$db" snapshot release "${nightly#*@}" audit
quietly in_volume "$db" branch protect "${past#*/}"
csi_fails FAILED_PRECONDITION 'a protected claim stays' \
    DeleteVolume "$(about volume "$past")" protected
quietly in_volume "$db" branch unprotect "${past#*/}"
quietly csi DeleteVolume "$(about volume "$nightly")"
is "$(content "$nightly")" second 'DeleteVolume deletes no snapshot'

grandchild=$(create grandchild "$(from "$restored")")
ok 'sources are deleted before their clones' delete "$db" "$restored" "$past" "$noted" "$clone"
csi_fails NOT_FOUND '... and are gone for CSI' ControllerGetVolume "$(about volume "$db")" deleted
csi_fails NOT_FOUND '... also as sources' CreateVolume "$(wish x "$(from "$restored")")" deleted
is "$(branches "$db")" 'grandchild main restored' '... but what is needed stays'
again=$(create restored "$(from "$nightly")")
is "$(content "$again") $(content "$grandchild")" 'second second' \
    'their name is free, their snapshot whole'

# ---- what the driver hasn't made -----------------------------------------------------------------

by_hand=${db%/*}/by-hand
quietly in_volume "$db" branch create by-hand
quietly in_volume "$db" snapshot create kept --of by-hand
json .status.volume_condition.abnormal false 'a static volume' \
    csi ControllerGetVolume "$(about volume "$by_hand")"
json '.entries[].snapshot | [.source_volume_id, .ready_to_use]' "[\"$by_hand\",true]" \
    'a static snapshot' csi ListSnapshots "$(about snapshot "${db%/*}@kept")"
copy=$(create copy "$(from "${db%/*}@kept")")
ok 'all is deleted' delete "$by_hand" "${db%/*}@kept" "$copy" "$nightly" "$again" "$grandchild"
is "$(branches "$db") $(content "${db%/*}@kept")" 'by-hand main third' \
    '... but for these, and their volume'
quietly in_volume "$db" snapshot delete kept
quietly in_volume "$db" branch delete by-hand
end_process TERM "$one_pid"
csi_start one --role controller
ok '... which a controller removes after them' wait_for 120 has_no_remains
json '.volumes[] | (.purge_ns - .deleted_ns) / 1e9 | round' 7200 '... with its retention' \
    pagefs volume list --deleted -j

# ---- the size ------------------------------------------------------------------------------------

small=$(create small "$(size $((1 << 20)))")
grow() { csi ControllerExpandVolume "$(about volume "$small" "$(size "$@")")"; }
is_full() { [[ $(csi ControllerGetVolume "$(about volume "$small")") == *'is full'* ]]; }
mount_claim "$small"
dd if=/dev/urandom of=m/big bs=8K count=256 conv=fsync 2>/dev/null
ok 'a full claim says so' wait_for 120 is_full
json '[.capacity_bytes, .node_expansion_required]' "[$GIB,false]" 'it is expanded' grow $GIB
ok '... and takes writes again' wait_for 120 eval '! is_full && write more'
umount_vol "$T/m"
json .capacity_bytes $GIB 'it never shrinks' grow 1000
fails 11 "can't shrink" '... not even for a limit' grow 1000 1000
quietly in_volume "$small" branch set main --capacity 3G
quietly grow $((2 * GIB))
like "$(limits "$small")" "^$((3 * GIB)) " '... nor below a size that was set by hand'
quietly in_volume "$small" branch set main --capacity none --quota 3G
quietly grow $((4 * GIB))
old_copy=$(create old-copy "$(from "$small")")
json '[.branches[] | [.capacity_bytes, .quota_bytes]] | unique' "[[0,$((4 * GIB))]]" \
    'a claim with a quota keeps it, and so do its copies' in_volume "$small" branch list -j
quietly csi DeleteVolume "$(about volume "$old_copy")"
quietly pagefs volume delete "${small%/*}"
json '.entries[].status.volume_condition | [.abnormal, (.message | test("undelete"))]' \
    '[true,true]' 'the list shows a claim that has lost its volume' csi ListVolumes
ok '... which can be deleted' delete "$small"

# ---- crashes -------------------------------------------------------------------------------------

# crash FAILPOINT COMMAND…: a controller dies in this call.
crash() {
    PAGEFS_FAILPOINT=$1 csi_start doomed --role controller
    "${@:2}" >/dev/null 2>&1
    wait_for 120 ended "$CSI_PID" || fail "no crash at $1"
    CSI_SOCKET=$one
} 2>/dev/null
# The id in the record with this name.
intended() {
    tail -qn+2 "$T"/cluster/volumes/.registry/records/*/* | jq -r ".records.$1.value.id // empty"
}

crash csi-made create root
id=$(intended root)
root=$(create root)
is "$root" "$id" 'a volume is completed after a crash'
crash csi-made snap shot "$root"
shot=$(snap shot "$root")
json '[.snapshots[].name]' "[\"${shot#*@}\"]" '... and a snapshot' \
    in_volume "$root" snapshot list -j
for step in intended made complete; do
    crash csi-$step create $step "$(from "$shot")"
done
id=$(intended intended)
is "$(create intended "$(from "$shot")") $(branches "$root")" \
    "$id complete intended made main" '... and a clone'
json '.entries | length' 2 'what is unfinished is not listed' csi ListVolumes
csi_fails NOT_FOUND '... nor used' \
    CreateSnapshot "$(snapshot_of x "$(intended made)")" 'being created'

# crash_deleting STEP ID: and another controller repeats the call.
crash_deleting() { crash "csi-$1" delete "$2" && quietly delete "$2"; }
spare=$(snap spare "$root")
crash_deleting deleting "$(intended made)"
crash_deleting retired "$shot"
csi_fails NOT_FOUND 'a clone whose source has gone meanwhile' CreateVolume \
    "$(wish complete "$(from "$shot")")" 'the source'
is "$(branches "$root")" 'intended main' '... is undone, like one that is deleted'
crash_deleting removed "$(intended intended)"
crash_deleting collected "$spare"
crash_deleting volume-unused "$root"
outputs 'deletions are completed after a crash at each step' '' remains

# ---- two controllers -----------------------------------------------------------------------------

# Run a command on both at once, and print what they print.
on_both() {
    CSI_SOCKET=$other "$@" &
    CSI_SOCKET=$one "$@"
    wait $!
}
root=$(on_both create twice "$(size $GIB)" | uniq -c)
like "$root" '^ *2 twice[^ ]*$' 'two controllers create one claim'
root=${root##* }
child=$(on_both create child "$(from "$root")" | uniq)
is "$(branches "$root")" 'child main' '... and one clone'
CSI_SOCKET=$other delete "$root" >/dev/null &
quietly delete "$child"
wait $!
outputs '... and leave nothing when each deletes one of them' '' remains

# ---- rights --------------------------------------------------------------------------------------

certs=${PAGEFS_CA%/*}
quietly pagefs volume create shop
quietly pagefs cert volume "$certs" shop "$CSI_VOLUMES/shop" --role owner
quietly pagefs cert volume "$certs" all '*' --role compute
PAGEFS_CERT=$certs/shop.pem PAGEFS_KEY=$certs/shop.key csi_start narrow --role controller
csi_fails PERMISSION_DENIED 'a certificate for one volume reads no records' \
    ListVolumes {} 'all volumes'
PAGEFS_CERT=$certs/all.pem PAGEFS_KEY=$certs/all.key csi_start compute --role controller
ok 'that of a compute reads them' csi ListVolumes
csi_fails PERMISSION_DENIED '... but changes none' CreateVolume "$(wish x)" 'record.put'

# ---- all but the bucket is lost ------------------------------------------------------------------

restart_cluster() { # COMMAND…: for the time between
    quietly pagefs dev-cluster stop "$T/cluster" && "$@" &&
        quietly pagefs dev-cluster start "$T/cluster"
}
CSI_SOCKET=$one
db=$(create lost "$(size $GIB)") && mount_claim "$db" && write night && shot=$(snap last "$db") &&
    write morning && umount_vol "$T/m" && quietly content "$db" || bail 'no snapshot'
restart_cluster rm -r "$T/cluster/1/data" "$T/cluster/pageserver/volume" || bail 'no new cluster'
# The pageserver may take a root meanwhile, but only once: then it waits for its safekeeper.
recovers() { pagefs recover --takeover --accept-loss "file://$T/cluster/volumes"; }
ok 'a new cluster recovers the prefix' wait_for 120 recovers
restart_cluster true || bail 'no restart'
outputs '... and has the claim' morning content "$db"
outputs '... and restores its snapshot' night content "$(create back "$(from "$shot")")"

done_testing
