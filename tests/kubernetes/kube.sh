# shellcheck shell=bash
# What the steps of check.t share: the cluster in $K, its pods and claims, and the bank.

here=$top/tests/kubernetes
K=$(realpath -m "${KUBERNETES_DIR:-$top/build/kubernetes}")
patience=${KUBERNETES_PATIENCE:-240} # seconds, for anything
export PGUSER=postgres PGDATABASE=postgres PGPASSWORD=for-the-tests PGCONNECT_TIMEOUT=5
export PGSSLMODE=disable PGGSSENCMODE=disable PYTHONDONTWRITEBYTECODE=1

k() { "$K/enter" kubectl "$@"; }
kp() { k -n pagefs "$@"; }
on() { "$K/$1/enter" "${@:2}"; }
images() { "$here/images.sh" "$K" "$@"; }

# Like wait_for, but asks less often: kubectl and psql take their time from the cluster.
eventually() {
    local end=$((SECONDS + patience))
    until "$@" >"$T/.eventually" 2>&1; do
        test "$SECONDS" -le "$end" || { cat "$T/.eventually" && return 1; }
        sleep "${nap-0.5}"
    done
}

# must COMMAND…: nothing makes sense unless it succeeds.
must() { quietly "$@" || give_up "$*"; }

# Keeps the logs of all pods, which end with the cluster.
give_up() {
    local space pod
    if test -x "$K/enter"; then
        mkdir -p "$K/log/pods"
        k get pods -A --no-headers | while read -r space pod _; do
            k logs -n "$space" "$pod" --request-timeout=5s >"$K/log/pods/$pod" 2>&1
        done
        diag "$(k get pods -A -o wide)"
        diag "$(k get events -A --field-selector type=Warning --sort-by lastTimestamp | tail -n12)"
        diag "more is in $K/log"
    fi
    bail "$1"
}

# beside LOG COMMAND…: runs in the background until the test ends. COMMAND is an `enter`, whose
# child doesn't end with it. $! is the process group.
beside() {
    setsid "${@:2}" </dev/null >>"$1" 2>&1 &
    adopt "$!"
    at_end+=("kill -KILL -- -$! 2>/dev/null")
    disown
}

# figure TEXT…: shown now, and again at the end.
figure() { diag "$*" && echo "$*" >>"$T/figures"; }
seconds() { awk "BEGIN { printf \"%.${2-1}f\", $1 }"; } # EXPRESSION [DIGITS]

# ---- pods and claims -----------------------------------------------------------------------------

field() { k get "$1" -o "jsonpath={$2}" "${@:3}"; }
has() { test "$(field "$1" "$2")" = "$3"; }
node_of() { field "pod/$1" .spec.nodeName; }
address_of() { field "pod/$1" .status.podIP | grep .; }
other_node() { if test "$1" = node1; then echo node2; else echo node1; fi; }
ready() { eventually k wait --for=condition=Ready "pod/$1" --timeout=20s; }
remove() { must k delete --ignore-not-found --timeout="${patience}s" "$@"; }
volume_id() { field "pv/$(field "pvc/$1" .spec.volumeName)" .spec.csi.volumeHandle; }
pagefs_there() { kp exec pagefs-pageserver-0 -c pageserver -- pagefs "$@"; }

# pod_on NODE COMPONENT: its name. NODE may be empty.
pod_on() {
    kp get pods -l "app.kubernetes.io/component=$2" --field-selector "${1:+spec.nodeName=$1}" \
        -o 'jsonpath={.items[0].metadata.name}'
}

# Each pod of the chart is of its newest version, and ready.
settled() {
    kp get daemonsets,statefulsets,deployments,pods -o json | jq -e '[.items[] | select(
        if .kind == "Pod" then .metadata.deletionTimestamp or
            all(.status.conditions[]?; .type != "Ready" or .status != "True")
        else (.spec.replicas // 3) as $wanted |
            .status.observedGeneration != .metadata.generation or
            (.status | (.readyReplicas // .numberReady) != $wanted or
                (.updatedReplicas // .updatedNumberScheduled) != $wanted)
        end) | .metadata.name] | debug | . == []'
}

# example NAME [SCRIPT]: applies it, with the stand-in for Postgres' image, and changed by sed.
example() {
    sed -E -e 's,image: postgres:.*,image: localhost/postgres:stand-in,' -e "${2-}" \
        "$top/examples/kubernetes/$1.yaml" >"$T/example.yaml"
    must k apply -f "$T/example.yaml"
}

# claim NAME SIZE [SOURCE]
claim() {
    must k create -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $1}
spec:
  storageClassName: pagefs
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: $2}}
  ${3:+"dataSource: {kind: PersistentVolumeClaim, name: $3}"}
END
}

# server NAME CLAIM [FILTER]: a pod like that of the example, on this claim, and changed by jq.
server() {
    k get statefulset postgres -o json | jq --arg name "$1" --arg claim "$2" '
        {apiVersion: "v1", kind: "Pod", metadata: {name: $name}, spec: .spec.template.spec} |
        .spec.volumes = [{name: "data", persistentVolumeClaim: {claimName: $claim}}] +
            .spec.volumes | '"${3-.}" >"$T/pod.json"
    must k create -f "$T/pod.json"
}

ask() { "$K/enter" psql -XAtq -v ON_ERROR_STOP=1 -h "$1" -c "$2"; } # HOST SQL
ask_pod() { ask "$(address_of "$1")" "$2"; }
answers() { eventually ask_pod "$1" 'select 1'; }

# The kubelet has said why it can't start this pod.
mount_refused() {
    k get events -o 'jsonpath={.items[*].message}' \
        --field-selector "reason=FailedMount,involvedObject.uid=$(field "pod/$1" .metadata.uid)" |
        grep -E "$2"
}

# ---- the bank ------------------------------------------------------------------------------------

bank=bank.default.svc.cluster.local # whichever pod is postgres-0
bank_claim=data-postgres-0

# teller NAME ENTER HOST: a client that notes in $T/acked.NAME what was acknowledged.
teller() {
    touch "$T/acked.$1"
    beside "$T/errors.$1" "$2" /usr/bin/python3 "$here/bank.py" "host=$3" "$1-$EPOCHSECONDS" \
        "$T/acked.$1"
}

# The main client, outside of all nodes.
bank_open() {
    test -n "${bank_client-}" || { teller main "$K/enter" "$bank" && bank_client=$!; }
    must money_moves main
}
bank_close() {
    test -z "${bank_client-}" || kill -KILL -- "-$bank_client"
    bank_client=
}

acked() { wc -l <"$T/acked.$1"; }
more_acked() { test "$(acked "$1")" -gt "$2"; }
money_moves() { eventually more_acked "$1" $(($(acked "$1") + 25)); }

# audit NAME [HOST [FILE]]: the server has all transfers in the file; by default all so far.
# A new connection reads pages, so it waits while a lost pageserver's volumes are taken over.
audit() {
    local host=${2-$bank} missing
    local -x PGCONNECT_TIMEOUT=$patience
    cat "${3-$T/acked.}"* | cut -d' ' -f1 | sort >"$T/wanted"
    ask "$host" 'table moved' >"$T/there" || give_up "$1: the transfers can't be read"
    sort -o "$T/there" "$T/there"
    missing=$(comm -23 "$T/wanted" "$T/there" | head -n3)
    is "$(ask "$host" 'select sum(money) from account'), lost: $missing" '2000000, lost: ' \
        "$1: all $(wc -l <"$T/wanted") acknowledged transfers are there, and all money"
}
