#!/bin/bash
# tier: full
# The Helm chart, without a cluster: what it renders, and its pods' commands as processes here.
# tests/kubernetes installs it in a real one.
# shellcheck disable=SC2016 # $ in jq's programs
. "$(dirname "$0")/../../lib.sh"
PATH+=:$PAGEFS_BIN/../../helm/bin
command -v helm >/dev/null || command -v micromamba >/dev/null ||
    skip_all 'needs helm, from conda-forge'
need helm setpriv openssl curl
need_mounts
need_namespace
. "$(dirname "$0")/../../csi.sh"

chart=$top/packaging/helm/pagefs release=pagefs
export KUBECONFIG=/dev/null HELM_{CACHE,CONFIG,DATA}_HOME="$T/helm"
cd "$T" || exit

to_json() {
    /usr/bin/python3 -c 'import json, sys, yaml
json.dump([d for d in yaml.load_all(sys.stdin, yaml.CSafeLoader) if d], sys.stdout)'
}
template() { helm template "$release" "$chart" -n db --kube-version 1.34.0 "$@"; }
render() { template --set store.bucket=b "$@" >all.yaml && to_json <all.yaml >all.json; }
objects() {
    jq -rc 'def pod($part): .[] | .spec.template? | objects |
            select(.metadata.labels["app.kubernetes.io/component"] == $part) | .spec;
        def named($kind): [.[] | select(.kind == $kind).metadata.name] | join(" "); '"$1" all.json
}
renders() { is "$(objects "$1")" "$2" "$3"; } # FILTER WANTED NAME

# ---- what it renders -----------------------------------------------------------------------------

ok 'helm lint' helm lint --strict "$chart" --kube-version 1.34.0 --set store.bucket=b
is "$(sed -n 's/^appVersion: "\(.*\)"/pagefs \1/p' "$chart/Chart.yaml")" "$(pagefs --version)" \
    'it is for this version'
ok '... with the same alerts' cmp "$chart/files/alerts.yml" "$top/packaging/monitoring/alerts.yml"

refuses() { fails 1 "$1" "it refuses $2" template --set store.bucket=b --set "$2"; }
refuses 'Add --set store.bucket' store.bucket=
refuses 'give both' store.accessKey=a
refuses 'give either' store.accessKey=a,store.secretKey=s,store.existingSecret=keys
refuses replicas safekeeper.replicas=2
refuses bucet store.bucet=b
refuses "can't keep its own disks" storageClass.default=true
refuses safekeeper.storage.size safekeeper.storage.size=
release=1.db fails 1 'begin with a letter' "it refuses a name that Services can't have" \
    template --set store.bucket=b

refuses 'store.account=NAME' store.scheme=az
refuses 'is for S3' store.scheme=gs,store.accessKey=a,store.secretKey=s

store_of='pod("pageserver").containers[0] | [.args[0], (.env[].name | select(test("AZ|GOO")))]'
render --set store.scheme=az,store.account=me \
    --set 'pageserver.serviceAccountAnnotations.azure\.workload\.identity/client-id=app'
renders "$store_of" '["--volumes=az://b/pagefs","AZURE_STORAGE_ACCOUNT"]' 'a container of Azure'
renders '.[] | select(.spec.template.metadata.labels["azure.workload.identity/use"]) |
    .metadata.name' pagefs-pageserver '... with a workload identity'
render --set store.scheme=gs,store.credentialsSecret=google
renders "$store_of" '["--volumes=gs://b/pagefs","GOOGLE_APPLICATION_CREDENTIALS"]' \
    'a bucket of Google'

ok 'a bucket and its keys are enough' render --set store.accessKey=a,store.secretKey=s3cr3t
ok '... and give the same each time' cmp all.yaml \
    <(template --set store.bucket=b,store.accessKey=a,store.secretKey=s3cr3t)
not_ok '... no pod shows the key' grep s3cr3t all.yaml
renders '[.[] | select(.. | .secretRef?).metadata.name]' '["pagefs-pageserver"]' \
    '... which only pageservers get'
renders '[named("PriorityClass"), pod("safekeeper", "pageserver").priorityClassName] | unique' \
    '["pagefs-storage"]' '... the storage has a priority class'
renders 'named("Secret")' pagefs-store '... certificates are no part of the release'
renders '[.[] | select(.spec.template?) | [.metadata.name + "-tls"] as $own |
    [.. | .secretName? | strings] - $own | .[]]' '[]' '... each pod has only its own'
renders '[.[] | select(.. | .privileged?).metadata.name] | sort' \
    '["pagefs-gateway","pagefs-mounts"]' '... two are privileged'
renders '[.[] | select(any(.rules[]?.resources[]; . == "secrets")) | .kind, .metadata.name]' \
    '["Role","pagefs-certificates"]' '... one may read Secrets'
renders '[pod("controller").containers[].name]' '["controller","provisioner","resizer"]' \
    '... without the CRD, there is no snapshotter'
renders '[.[].apiVersion | select(test("snapshot|monitoring"))]' '[]' '... and nothing needs a CRD'
renders '[pod("pageserver").containers[0].args[] | scan("([a-z0-9-]+)[.]db[.]svc")[0]] -
    (named("Service") | split(" "))' '[]' '... each server has its Service'
renders '[.[] | select(.spec.volumeClaimTemplates?).spec.persistentVolumeClaimRetentionPolicy[]] |
    unique' '["Retain"]' '... no disk goes with the release'

cat >many.yaml <<'END'
image: {repository: r.example/pagefs, tag: 20261227, pullSecrets: [pull]}
store: {prefix: a/b, existingSecret: keys, caSecret: ca, encryptionSecret: crypt, region: r}
safekeeper: {replicas: 5, spread: zones, storage: {className: fast}, tolerations: [{key: a}]}
pageserver:
  replicas: 3
  storage: {className: fast, size: 1Ti}
  extraEnv: [{name: A, value: b}]
  serviceAccountAnnotations: {role: "1"}
gateway: {hosts: [db.example], tlsSecret: public, storage: {className: fast}}
sidecars: {registry: mirror.example}
node: {nodeSelector: {disk: "yes"}}
kubeletDir: /k/
zoneLabel: example/zone
certificates: {create: false}
storageClass: {default: true, parameters: {historyPercent: 50}, mountOptions: [noatime]}
podLabels: {team: a, app.kubernetes.io/component: wrong}
podAnnotations: {a: b}
controller: {nodeSelector: null}
metrics: {labels: null}
END
ok 'it takes many values, and finds CRDs' render -f many.yaml --set store.bucket=12345 \
    -a networking.gke.io/v1 \
    -a snapshot.storage.k8s.io/v1/VolumeSnapshotClass \
    -a monitoring.coreos.com/v1/ServiceMonitor -a monitoring.coreos.com/v1/PrometheusRule
renders '[.[] | select(.apiVersion | test("snapshot|monitoring")).kind] | sort' \
    '["PrometheusRule","ServiceMonitor","VolumeSnapshotClass"]' '... for which it has objects'
renders 'named("ResourceQuota")' pagefs-node '... also for GKE'
renders 'pod("pageserver").containers[0] | .image + " " + .args[0]' \
    'r.example/pagefs:20261227 --volumes=s3://12345/a/b' '... numbers stay as they were written'
renders '[pod("controller").containers[].image | split("/")[0]]' \
    '["r.example","mirror.example","mirror.example","mirror.example"]' '... and all sidecars'
renders 'pod("safekeeper").topologySpreadConstraints[0].whenUnsatisfiable' DoNotSchedule \
    '... zones can be required'
renders '[pod("safekeeper", "pageserver", "mounts", "gateway").containers[0].env[] |
    select(.name == "PAGEFS_ZONE").valueFrom.fieldRef.fieldPath] | [length, unique[]]' \
    "[4,\"metadata.labels['example/zone']\"]" '... and servers and mounts learn theirs'
renders '[pod("node"), pod("mounts") | .nodeSelector.disk, (.volumes[] | select(.name == "pods") |
    .hostPath.path)]' '["yes","/k/pods","yes","/k/pods"]' '... mounts are where the driver is'
renders '[.[] | .spec.template.spec? | objects |
    [.containers[].volumeMounts[].name] - [.volumes[].name, "data"] | .[]]' '[]' \
    '... each mounted volume exists'
renders '.[] | select(.kind == "StorageClass").parameters' '{"historyPercent":"50"}' \
    '... parameters are texts'

for file in "$top"/examples/kubernetes/*.yaml; do echo --- && cat "$file"; done | to_json >all.json
renders '[.. | objects | .storageClassName, .storageClass, .className, .volumeSnapshotClassName |
    strings] | unique' '["pagefs"]' "the examples use the chart's classes"

# ---- its pods, as processes ----------------------------------------------------------------------

render --set safekeeper.replicas=1,safekeeper.reserve=1M,pageserver.replicas=1 \
    --set podLabels=null,podAnnotations=null,gateway.hosts=null,store.encryptionSecret=crypt \
    --set 'node.inlineFrom={samples/*},mounts.options={cache_size=64}' ||
    bail "can't render it"
echo '127.0.0.1 localhost pagefs-safekeeper-1.db.svc pagefs-pageserver-0.db.svc' >hosts
mount --bind hosts /etc/hosts || bail "can't name the servers"
install -D "$PAGEFS_BIN/pagefs" bin/pagefs && PATH=$T/bin:$PATH # the build may be closed to others
install -d -m 777 pods/{var/lib/pagefs,run/pagefs,csi,registration,bucket/pagefs}
kube_mock
secrets=kube/api/v1/namespaces/db/secrets
base=$(free_ports 11)
declare -A pid metrics=([safekeeper]=2 [pageserver]=3 [gateway]=4 [controller]=5 [node]=6
    [mounts]=7 [certificates]=8)

# command_of PART FILTER: sets `line` to a command in that container, with this test's directories
# and ports, and as that pod's user.
command_of() {
    mapfile -t line < <(objects "pod(\"$1\")"' | .securityContext.runAsUser as $user |
        .containers[0] | "env", (.env[]? | select(.value) | .name + "=" + .value),
        if $user then "setpriv", "--reuid=\($user)", "--regid=\($user)", "--clear-groups"
        else empty end, ('"$2"')[]' | sed -E "
        s,\\$\(POD_ADDRESS\),\$(POD_NAME).db.svc:5455,; s,\\$\(POD_NAME\),pagefs-$1-0,
        s,\\$\((POD_INDEX|NODE_NAME)\),1,; s,s3://b,file://$T/pods/bucket,
        s,(=|unix://)(/(var|run|csi|registration)/),\1$T/pods\2,g
        s,=/run/pagefs$,=$T/pods/run/pagefs,
        s,=/etc/pagefs,=$T/$1,g; s,\*:,127.0.0.1:,; s,:9(45.|809)\b,:$((base + metrics[$1])),
        s,:5454\b,:$base,g; s,:5455\b,:$((base + 1)),g; s,:8433\b,:$((base + 9)),")
}

get() { curl -fsS --max-time 10 "http://127.0.0.1:$((base + metrics[$1]))$2" 2>&1; }
# shellcheck disable=SC2317 # by wait_for
is_ready() { get "$1" "$2" || ended "${pid[$1]}"; }

launch() { # PART [OPTION…]
    command_of "$1" '.command + .args'
    "${line[@]}" "${@:2}" </dev/null >"$1.log" 2>&1 &
    pid[$1]=$!
    adopt "$!"
}

gets_ready() {
    local probe
    probe=$(objects "pod(\"$1\").containers[0].readinessProbe.httpGet.path")
    wait_for 120 is_ready "$1" "$probe" >/dev/null
    get "$1" "$probe" || { cat "$1.log" && false; }
}

start() { launch "$@" && gets_ready "$1"; }

file_in() { jq -r --arg file "$2" '.data[$file]' "$secrets/pagefs-$1.json" | base64 -d; }

# As the kubelet does: the files are root's, and fsGroup may read them.
mount_secret() {
    local file group
    group=$(objects "pod(\"$1\").securityContext.fsGroup // 0")
    mkdir -p "$1/tls"
    for file in ca.crt tls.crt tls.key; do
        file_in "$1-tls" "$file" |
            install -m "$((group ? 440 : 400))" -g "$group" /dev/stdin "$1/tls/$file"
    done
}

ok 'the certificates are made' start certificates "${KUBE_OPTIONS[@]}"
for part in safekeeper pageserver gateway controller node mounts; do mount_secret "$part"; done
is "$(for part in safekeeper pageserver gateway controller node mounts; do
    openssl x509 -in "$part/tls/tls.crt" -noout -ext subjectAltName | grep -o 'URI:[^,]*'
done | cut -d: -f3 | xargs)" 'safekeeper volume compute volume writer compute' \
    '... with these rights'

mkdir pageserver/encryption
openssl rand -hex 32 | install -m 440 -g 65532 /dev/stdin pageserver/encryption/key
launch safekeeper
ok 'the pageserver gets ready' start pageserver
command_of pageserver .startupProbe.exec.command
says 'has its share' '... and passes its startup probe' "${line[@]}"
ok 'the controller gets ready' start controller --kube-api none
CSI_SOCKET=$T/pods/csi/csi.sock
says volume_id '... and makes a volume' csi CreateVolume \
    "{\"name\": \"a\", \"volume_capabilities\": [$CSI_RW]}"
ok 'the mounts get ready' start mounts
ok 'the node gets ready' start node --kube-api none
ok 'the gateway gets ready' start gateway --pg-listen "127.0.0.1:$((base + 10))" \
    --state-dir "$T/gateway/state" --run-dir "$T/gateway/run"
ok 'the safekeeper gets ready' gets_ready safekeeper
for part in gateway node mounts controller pageserver safekeeper; do
    end_process TERM "${pid[$part]}"
done

# ---- renewing certificates -----------------------------------------------------------------------

versions() { jq -r .metadata.resourceVersion "$secrets"/*.json | xargs; } # sorted by name
look_again() { end_process TERM "${pid[certificates]}" && start certificates "${KUBE_OPTIONS[@]}"; }
# put_file SECRET FILE: from standard input.
put_file() {
    jq --arg file "$2" --arg data "$(base64 -w0)" '.data[$file] = $data' \
        "$secrets/pagefs-$1.json" >new.json && mv new.json "$secrets/pagefs-$1.json"
}
put_pair() { put_file "$1" tls.crt <"$2.pem" && put_file "$1" tls.key <"$2.key"; }

rm -r pods/run/pagefs/*
ok 'another pod finds the certificates' look_again
is "$(versions)" '1 1 1 1 1 1 1' '... and changes none'

mkdir own && file_in ca tls.crt >own/ca.pem && file_in ca tls.key >own/ca.key
quietly pagefs cert volume own old '*' --days 100 && put_pair controller-tls own/old
quietly pagefs cert volume own mighty '*' && put_pair mounts-tls own/mighty
echo damaged | put_file node-tls tls.key
rm "$secrets/pagefs-safekeeper-tls.json"
look_again >/dev/null
is "$(versions)" '1 2 1 2 2 1 1' 'it replaces those that are old, too mighty, damaged or missing'

quietly pagefs cert init other --days 500 && put_pair ca other/ca
look_again >/dev/null
is "$(versions)" '2 3 2 3 3 2 2' 'with another authority, it replaces all'
ok '... extends that one' openssl x509 -in <(file_in node-tls ca.crt) -checkend $((3000 * 86400))
ok '... and keeps its key' openssl verify -CAfile other/ca.pem <(file_in node-tls tls.crt)

echo damaged | put_file ca tls.key
end_process TERM "${pid[certificates]}"
command_of certificates '.command + .args'
spawn "${line[@]}" "${KUBE_OPTIONS[@]}"
ok 'a damaged authority is reported' wait_for 120 grep -q "can't sign" "$T/spawn.$!.log"
is "$(versions)" '2 3 2 3 3 2 2' '... and not replaced'

done_testing
