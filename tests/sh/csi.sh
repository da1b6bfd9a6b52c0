# shellcheck shell=bash disable=SC2034,SC2154 # variables are shared with lib.sh and the tests
# Helpers for tests of pagefs-csi, after lib.sh: a cluster, drivers, calls, and a mock of
# Kubernetes' API server. One resident process makes all calls, since Python starts slowly.

need pagefs-csi protoc jq
/usr/bin/python3 -c 'import importlib.util as u; assert u.find_spec("grpc")' 2>/dev/null ||
    skip_all 'needs python3-grpcio and python3-protobuf'
# A test that runs in a pod must not find that pod's cluster.
unset KUBERNETES_SERVICE_HOST KUBERNETES_SERVICE_PORT CSI_ENDPOINT

CSI_RW='{"mount":{},"access_mode":{"mode":"SINGLE_NODE_WRITER"}}'
CSI_RO='{"mount":{},"access_mode":{"mode":"MULTI_NODE_READER_ONLY"}}'
CSI_VOLUMES=
csi_client=$top/tests/sh/csi_client.py

# csi_cluster [OPTION…]: a dev-cluster in $T/cluster, of one safekeeper and one pageserver unless
# the options say otherwise. Exports its certificate, and sets CSI_VOLUMES.
# shellcheck disable=SC2120
csi_cluster() {
    local said
    at_end+=("pagefs dev-cluster stop '$T/cluster' >/dev/null 2>&1")
    said=$(pagefs dev-cluster start "$T/cluster" --port "$(free_ports 12)" -n 1 --volumes '' \
        "$@" 2>&1) || bail "no cluster: $said"
    eval "$(grep '^ *export' <<<"$said")"
    CSI_VOLUMES=$PAGEFS_VOLUME
}

# csi_start NAME [OPTION…]: a driver with the node id NAME, the socket $T/NAME.sock, the log
# $T/NAME.log and the state $T/NAME.state. Sets CSI_PID, and CSI_SOCKET for the following calls.
csi_start() {
    local name=$1 options=()
    shift
    if [[ " $* " != *' --role mounts '* ]]; then
        CSI_SOCKET=$T/$name.sock
        options=(--endpoint "unix://$CSI_SOCKET")
    fi
    : >"$T/$name.out"
    pagefs-csi "${options[@]}" --volumes "$CSI_VOLUMES" --node-id "$name" \
        --state-dir "$T/$name.state" "$@" </dev/null >>"$T/$name.out" 2>>"$T/$name.log" &
    CSI_PID=$!
    adopt "$CSI_PID"
    wait_for 120 csi_has_begun "$name"
    test -s "$T/$name.out" || bail "pagefs-csi doesn't start: $(tail -n5 "$T/$name.log")"
}
csi_has_begun() { test -s "$T/$1.out" || ended "$CSI_PID"; }

mkdir "$T/.csi" && mkfifo "$T/.csi/calls"
spawn "$csi_client" serve "$T/.csi"
disown "$!"

# csi METHOD [JSON]: print the reply in JSON, or "CODE: message" on standard error. The exit code is
# the gRPC code. The call's deadline is in CSI_TIMEOUT seconds.
csi() {
    local file=$T/.csi/$BASHPID answer code line
    wait_for 120 test -e "$T/.csi/ready" || return 65
    printf '%s\n' "$CSI_SOCKET" "$1" "${CSI_TIMEOUT:-120}" "${2:-"{}"}" >"$file"
    test -p "$file.answer" || mkfifo "$file.answer"
    exec {answer}<>"$file.answer"
    echo "${file##*/}" 1<>"$T/.csi/calls"
    read -r -t 300 -u "$answer" code line || code=65 line='the client has not answered'
    exec {answer}>&-
    if test "$code" = 0; then printf '%s\n' "$line"; else printf '%s\n' "$line" >&2; fi
    return "$code"
}

# csi_fails CODE NAME METHOD JSON [REGEX]: the call fails with this code, such as NOT_FOUND.
csi_fails() {
    run csi "$3" "$4"
    like "${err:-OK: $out}" "^$1: .*${5-}" "$2"
}

# ---- Kubernetes ----------------------------------------------------------------------------------

# Sets KUBE_OPTIONS, for csi_start. $T/kube/requests lists what was asked for.
kube_mock() {
    mkdir "$T/kube" && echo first-token >"$T/kube/token" && : >"$T/kube/requests"
    spawn "$csi_client" kube "$T/kube"
    disown "$!"
    wait_for 120 test -s "$T/kube/port" || bail 'no API server'
    KUBE_OPTIONS=(--kube-api "http://127.0.0.1:$(<"$T/kube/port")" --kube-account "$T/kube")
}

# kube_put RESOURCE NAMESPACE NAME JSON      kube_delete RESOURCE NAMESPACE NAME
# The namespace is '' for what has none.
kube_put() {
    local dir=$T/kube/api/v1/${2:+namespaces/$2/}$1
    mkdir -p "$dir" && printf '%s\n' "$4" >"$T/kube/new" && mv "$T/kube/new" "$dir/$3.json"
}
kube_delete() { rm "$T/kube/api/v1/${2:+namespaces/$2/}$1/$3.json"; }

# kube_status [STATUS]: answer all requests with this HTTP status; without one, no longer.
kube_status() {
    test $# != 0 || { rm -f "$T/kube/status" && return; }
    echo "$1" >"$T/kube/new" && mv "$T/kube/new" "$T/kube/status"
}
