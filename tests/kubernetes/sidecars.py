"""sidecars.py DIR NAMESPACE SELECTOR: stands in for the provisioner, snapshotter and resizer.

It runs beside the control plane of the cluster in DIR, and makes the calls that they would make, on
the socket of a controller among the pods that SELECTOR chooses. Like them it repeats a call until
it succeeds. It also does the part of the snapshot controller, but makes no VolumeSnapshotContent.
"""
import glob
import http.client
import json
import os
import re
import ssl
import sys
import time
import urllib.parse

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../sh"))
import csi_client

DRIVER = "csi.pagefs.io"
SNAPSHOTS = "/apis/snapshot.storage.k8s.io/v1"
OURS = "tests.pagefs.io/"  # the prefix of annotations and finalizers
MODES = {
    "ReadWriteOnce": "SINGLE_NODE_WRITER",
    "ReadWriteOncePod": "SINGLE_NODE_SINGLE_WRITER",
    "ReadOnlyMany": "MULTI_NODE_READER_ONLY",
    "ReadWriteMany": "MULTI_NODE_MULTI_WRITER",
}
directory, namespace, selector = sys.argv[1:]


def connect():
    with open(f"{directory}/state/kubeconfig") as file:
        config = file.read()
    trust = ssl.create_default_context(cafile=f"{directory}/state/cert.pem")
    server = http.client.HTTPSConnection(re.search(r'https://(.*?)"', config)[1], context=trust)
    return server, re.search(r"token: (\w+)", config)[1]


def api(path, method="GET", body=None):
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    server.request(method, path, body and json.dumps(body),
                   {"Authorization": f"Bearer {token}", "Content-Type": kind})
    response = server.getresponse()
    answer = json.load(response)
    if response.status >= 300:
        raise RuntimeError(answer["message"])
    return answer


def controller_socket():
    query = urllib.parse.urlencode({"labelSelector": selector})
    for pod in api(f"/api/v1/namespaces/{namespace}/pods?{query}")["items"]:
        node = f"{directory}/{pod['spec'].get('nodeName')}"
        if "deletionTimestamp" in pod["metadata"] or not os.path.exists(f"{node}/on"):
            continue
        with open(f"{node}/pid") as pid:
            volumes = f"/proc/{int(pid.read())}/root/var/lib/kubelet/pods/{pod['metadata']['uid']}"
        for path in glob.glob(f"{volumes}/volumes/*empty-dir/*/*.sock"):
            link = f"/run/{pod['metadata']['uid']}.sock"  # the path is too long for an address
            if not os.path.lexists(link):
                os.symlink(path, link)
            return link
    raise RuntimeError("no controller is running")


def csi(method, **request):
    began = time.time()
    reply = csi_client.call(controller_socket(), method, request)
    print(f"{began:.3f} {method} {json.dumps(request)}: {json.dumps(reply)} "
          f"after {time.time() - began:.3f} s", flush=True)
    return reply


def size(text):
    number, unit, binary = re.fullmatch(r"(\d+)([kKMGT]?)(i?)", text).groups()
    return int(number) * (1024 if binary else 1000) ** " KMGT".index(unit.upper() or " ")


def quantity(size_bytes):
    return f"{size_bytes // 1024}Ki" if size_bytes % 1024 == 0 else str(size_bytes)


def capability(mode, options):
    return {"mount": {"mount_flags": options}, "access_mode": {"mode": MODES[mode]}}


def path_of(thing, plural, group="/api/v1"):
    meta = thing["metadata"]
    return f"{group}/namespaces/{meta['namespace']}/{plural}/{meta['name']}"


def volume_id(space, name):
    claim = api(f"/api/v1/namespaces/{space}/persistentvolumeclaims/{name}")
    volume = api(f"/api/v1/persistentvolumes/{claim['spec']['volumeName']}")
    return volume["spec"]["csi"]["volumeHandle"]


def content_source(space, source):
    if source["kind"] == "PersistentVolumeClaim":
        return {"volume": {"volume_id": volume_id(space, source["name"])}}
    snapshot = api(f"{SNAPSHOTS}/namespaces/{space}/volumesnapshots/{source['name']}")
    return {"snapshot": {"snapshot_id": snapshot["metadata"]["annotations"][OURS + "id"]}}


def provision(claim, name):
    meta, spec = claim["metadata"], claim["spec"]
    kind = api(f"/apis/storage.k8s.io/v1/storageclasses/{spec['storageClassName']}")
    options = kind.get("mountOptions", [])
    parameters = {k: v for k, v in kind.get("parameters", {}).items()
                  if not k.startswith("csi.storage.k8s.io/")}
    request = {
        "name": name,
        "capacity_range": {"required_bytes": size(spec["resources"]["requests"]["storage"])},
        "volume_capabilities": [capability(mode, options) for mode in spec["accessModes"]],
        "parameters": parameters | {"csi.storage.k8s.io/pvc/name": meta["name"],
                                    "csi.storage.k8s.io/pvc/namespace": meta["namespace"],
                                    "csi.storage.k8s.io/pv/name": name},
    }
    if "dataSource" in spec:
        request["volume_content_source"] = content_source(meta["namespace"], spec["dataSource"])
    began = time.time()
    volume = csi("CreateVolume", **request)["volume"]
    api("/api/v1/persistentvolumes", "POST", {
        "metadata": {"name": name, "annotations": {
            "pv.kubernetes.io/provisioned-by": DRIVER,
            OURS + "called": str(began), OURS + "answered": str(time.time())}},
        "spec": {
            "accessModes": spec["accessModes"],
            "capacity": {"storage": quantity(volume["capacity_bytes"])},
            "claimRef": {key: meta[key] for key in ("namespace", "name", "uid")},
            "csi": {"driver": DRIVER, "volumeHandle": volume["volume_id"],
                    "volumeAttributes": volume["volume_context"]},
            "mountOptions": options,
            "persistentVolumeReclaimPolicy": kind["reclaimPolicy"],
            "storageClassName": spec["storageClassName"]}})


def expand(claim, volume):
    wanted = size(claim["spec"]["resources"]["requests"]["storage"])
    reply = csi("ControllerExpandVolume", volume_id=volume["spec"]["csi"]["volumeHandle"],
                capacity_range={"required_bytes": wanted},
                volume_capability=capability(claim["spec"]["accessModes"][0], []))
    capacity = {"capacity": {"storage": quantity(reply["capacity_bytes"])}}
    status = capacity
    if reply["node_expansion_required"]:
        status = {"allocatedResources": capacity["capacity"],
                  "allocatedResourceStatuses": {"storage": "NodeResizePending"},
                  "conditions": [{"type": "FileSystemResizePending", "status": "True"}]}
    api(f"/api/v1/persistentvolumes/{volume['metadata']['name']}", "PATCH", {"spec": capacity})
    api(path_of(claim, "persistentvolumeclaims") + "/status", "PATCH", {"status": status})


def tend_claim(claim, volumes):
    meta = claim["metadata"]
    name = f"pvc-{meta['uid']}"
    if meta.get("annotations", {}).get("volume.kubernetes.io/storage-provisioner") != DRIVER:
        return
    if name not in volumes:
        if "volumeName" not in claim["spec"]:
            provision(claim, name)
    elif (size(claim["spec"]["resources"]["requests"]["storage"]) >
          size(volumes[name]["spec"]["capacity"]["storage"])):
        expand(claim, volumes[name])


def tend_volume(volume, _):
    meta, spec = volume["metadata"], volume["spec"]
    if (meta.get("annotations", {}).get("pv.kubernetes.io/provisioned-by") == DRIVER and
            volume["status"].get("phase") == "Released" and "deletionTimestamp" not in meta and
            spec["persistentVolumeReclaimPolicy"] == "Delete"):
        csi("DeleteVolume", volume_id=spec["csi"]["volumeHandle"])
        api(f"/api/v1/persistentvolumes/{meta['name']}", "DELETE")


def tend_snapshot(snapshot, _):
    meta, path = snapshot["metadata"], path_of(snapshot, "volumesnapshots", SNAPSHOTS)
    if "deletionTimestamp" in meta:
        csi("DeleteSnapshot", snapshot_id=meta["annotations"][OURS + "id"])
        api(path, "PATCH", {"metadata": {"finalizers": None}})
    elif not snapshot.get("status", {}).get("readyToUse"):
        claim = snapshot["spec"]["source"]["persistentVolumeClaimName"]
        made = csi("CreateSnapshot", name=f"snapshot-{meta['uid']}",
                   source_volume_id=volume_id(meta["namespace"], claim),
                   parameters={"csi.storage.k8s.io/volumesnapshot/name": meta["name"],
                               "csi.storage.k8s.io/volumesnapshot/namespace": meta["namespace"],
                               "csi.storage.k8s.io/volumesnapshotcontent/name":
                                   f"snapcontent-{meta['uid']}"})["snapshot"]
        api(path, "PATCH", {
            "metadata": {"annotations": {OURS + "id": made["snapshot_id"]},
                         "finalizers": [OURS + "snapshot"]},
            "status": {"readyToUse": made["ready_to_use"], "restoreSize": str(made["size_bytes"])}})


server, token = connect()
while True:
    known = {v["metadata"]["name"]: v for v in api("/api/v1/persistentvolumes")["items"]}
    for tend, things in ((tend_claim, api("/api/v1/persistentvolumeclaims")["items"]),
                         (tend_volume, known.values()),
                         (tend_snapshot, api(f"{SNAPSHOTS}/volumesnapshots")["items"])):
        for thing in things:
            try:
                tend(thing, known)
            except Exception as error:  # it is tried again in the next round
                print(f"{time.time():.3f} {thing['metadata']['name']}: {error!r}", flush=True)
    time.sleep(0.5)
