#!/bin/bash
# tier: quick
# sanitizers: address
# A pageserver keeps its volumes, their layers and the CSI driver's records through a power cut.
. "$(dirname "$0")/../../lib.sh"
. "$(dirname "$0")/power.sh"
. "$(dirname "$0")/../../quorum.sh"
. "$(dirname "$0")/../../served.sh"
. "$(dirname "$0")/../../csi.sh"

keeper=127.0.0.1:$(free_port) server=127.0.0.1:$(free_port)
CSI_VOLUMES=pagefs://$server
start_all() {
    spawn pagefs-safekeeper --id 1 --data-dir "$disk/safekeeper" --listen "$keeper" --reserve 64M
    servers=($!)
    wait_for 60 accepts "$keeper"
    spawn pagefs-pageserver --volumes "$disk/volumes" --listen "$server" -o "safekeepers=$keeper"
    servers+=($!)
    wait_for 60 pagefs volume list -V "$CSI_VOLUMES" || bail 'no pageserver'
}
attach() { ps_address=$server/${claim%/*} elsewhere "$1" branch=main,nodiskcache; }
create_claim() { csi CreateVolume "{\"name\":\"claim\",\"volume_capabilities\":[$CSI_RW]}"; }

mkdir "$disk/volumes"
start_all
csi_start controller --role controller
claim=$(create_claim | jq -r .volume.volume_id)
volume=$CSI_VOLUMES/${claim%/*}
attach before || bail 'no mount'
head -c 300000 /dev/urandom >"$T/noise"
cp "$T/noise" "$T/before/in-layer" && sync "$T/before/in-layer" && quietly pagefs gc -V "$volume"
ok 'the pageserver has written a layer' compgen -G "$disk/volumes/*/branches/1/layers/*"
cp "$T/noise" "$T/before/in-journal" && sync "$T/before/in-journal"
snapshot=$(csi CreateSnapshot "{\"name\":\"snapshot\",\"source_volume_id\":\"$claim\"}" |
    jq -r .snapshot.snapshot_id)

cut_power "${servers[@]}" "$CSI_PID" "$(served_pid before)"
umount_vol "$T/before"
start_all
csi_start controller --role controller
json '.entries[].snapshot.snapshot_id' "$snapshot" 'the snapshot has its record' csi ListSnapshots
json .volume.volume_id "$claim" 'the claim has its record' create_claim
attach after || bail 'no mount'
for file in in-layer in-journal; do
    ok "the file $file is there" cmp "$T/noise" "$T/after/$file"
    ok '... and in the snapshot' cmp "$T/noise" <(pagefs cat -V "$volume" "${snapshot#*@}:$file")
done
umount_vol "$T/after"
says ': clean' 'the volume is whole' pagefs check "$volume"
done_testing
