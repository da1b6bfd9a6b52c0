#!/bin/bash
# tier: quick
# sanitizers: address
# The clone of a PersistentVolumeClaim is a branch. The test calls the CSI driver itself.
. "$(dirname "$0")/../../lib.sh"
need_mounts
. "$(dirname "$0")/../../csi.sh"

# claim NAME [FIELD]: prints the id of its volume.
claim() {
    csi CreateVolume "{\"name\":\"$1\",\"volume_capabilities\":[$CSI_RW]${2:+,$2}}" |
        jq -r .volume.volume_id
}
# publish ID POD, unpublish ID POD: the pod has the volume at $T/POD.
target() { printf '"volume_id":"%s","target_path":"%s"' "$1" "$T/$2"; }
publish() { csi NodePublishVolume "{$(target "$@"),\"volume_capability\":$CSI_RW}"; }
unpublish() { csi NodeUnpublishVolume "{$(target "$@")}"; }

csi_cluster
csi_start node
original=$(claim db)
ok 'a pod gets a claim' publish "$original" first
echo one >"$T/first/file" && sync "$T/first/file"

clone=$(claim copy "\"volume_content_source\":{\"volume\":{\"volume_id\":\"$original\"}}")
like "$clone" "^${original%/main}/" 'its clone is a branch of the same volume'
ok '... which another pod gets' publish "$clone" second
echo two >>"$T/second/file"
outputs '... with the data, and its own changes' $'one\ntwo' cat "$T/second/file"
outputs 'the original is as it was' one cat "$T/first/file"
ok 'the second pod ends' unpublish "$clone" second
ok '... and the first' unpublish "$original" first
done_testing
