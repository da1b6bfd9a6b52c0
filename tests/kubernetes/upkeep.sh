# shellcheck shell=bash
# The steps in which an administrator does what the guide says, while the bank is open.

has_reloaded() { kp logs "$1" --since-time="$2" | grep 'certificates reloaded'; }

# The kubelet would show a changed Secret within two minutes; it does at once if the pod changes.
step_certificates() {
    local since restarts
    before_fault
    since=$(now) restarts=$(kp get pods -o 'jsonpath={..restartCount}')
    must kp delete secret pagefs-{safekeeper,pageserver,mounts}-tls
    ok 'deleted certificates are made anew' \
        eventually kp get secret pagefs-{safekeeper,pageserver,mounts}-tls
    must kp annotate pods --all --overwrite "renewed=$since"
    ok '... a safekeeper takes its own' eventually has_reloaded pagefs-safekeeper-1 "$since"
    ok '... and a pageserver' eventually has_reloaded pagefs-pageserver-0 "$since"
    is "$(kp get pods -o 'jsonpath={..restartCount}')" "$restarts" '... nothing has restarted'
    only_a_pause 'certificates are renewed'
}

pageservers_are() {
    must helm_chart upgrade "$(field statefulset/pagefs-pageserver \
        '..containers[0].image' -n pagefs | cut -d: -f2)" --reuse-values \
        --set "pageserver.replicas=$1"
    only_a_pause "$2"
    json '[.pageservers[] | select(.drained | not)] | length' "$1" '... all of them serve' \
        pagefs_there cluster status --json
}

step_scaling() {
    before_fault
    pageservers_are 3 'a pageserver is added'
    before_fault
    pageservers_are 2 'a pageserver is removed'
}

misses_its_disk() { kp logs "$1" | grep 'not ready: .*former disk'; }

step_lost_disk() {
    local volume pod=pagefs-safekeeper-2
    before_fault
    must kp delete "pvc/data-$pod" "pod/$pod"
    ok 'a safekeeper with a new disk is not ready' eventually misses_its_disk "$pod"
    ok '... so no other may be evicted' eventually kp wait pdb/pagefs-safekeeper \
        '--for=jsonpath={.status.disruptionsAllowed}=0' --timeout=10s
    for volume in $(pagefs_there volume list -H | cut -f1); do
        must pagefs_there safekeeper replace 2 "$pod.pagefs.svc:5454" -V "$volume"
    done
    only_a_pause 'its disk is replaced'
}

step_reinstall() {
    local authority
    bank_open
    bank_close
    authority=$(field secret/pagefs-ca .data -n pagefs)
    must k scale statefulset postgres --replicas=0
    must k wait --for=delete pod/postgres-0 --timeout="${patience}s"
    must "$K/enter" helm uninstall pagefs -n pagefs --wait
    must kp wait --for=delete pods --all --timeout="${patience}s"
    ok 'pagefs is uninstalled, and installed again' \
        helm_chart install one --wait --timeout "${patience}s" || return
    ok '... with the same authority' test "$(field secret/pagefs-ca .data -n pagefs)" = "$authority"
    must k scale statefulset postgres --replicas=1
    bank_open
    audit '... and the same data'
}
