# shellcheck shell=bash
# The steps in which something fails under the bank. Each leaves the cluster whole again.

# Notes where Postgres is, for the steps and for the checks below.
before_fault() {
    must eventually settled
    bank_open
    node=$(node_of postgres-0) old_address=$(address_of postgres-0)
    postmaster=$(ask "$bank" 'select pg_postmaster_start_time()')
    errors=$(<"$T/errors.main") fault_at=$EPOCHREALTIME
}

longest_pause() {
    awk -v from="$fault_at" '$2 > from { if ($2 - from > most) most = $2 - from; from = $2 }
        END { printf "%.1f", most }' "$T/acked.main"
}

# only_a_pause NAME
only_a_pause() {
    ok "$1: all pods are ready again" eventually settled
    ok '... money moves' money_moves main || return
    is "$(ask "$bank" 'select pg_postmaster_start_time()')" "$postmaster" '... the same postmaster'
    outputs '... the client has seen no error' "$errors" cat "$T/errors.main"
    audit "$1"
    figure "$1: the longest wait for a commit was $(longest_pause) s"
}

# kill_pods POD…: SIGKILL for all of their processes; then Kubernetes has to make new pods.
kill_pods() {
    local node container
    kp get pods "$@" -o json | jq -r '.items[]? // . |
        "\(.spec.nodeName) \(.status.containerStatuses[0].containerID | sub(".*/"; ""))"' >"$T/kill"
    while read -r node container; do
        must on "$node" ctr -n k8s.io tasks kill --all --signal KILL "$container"
    done <"$T/kill"
    must kp delete pods "$@" --now
}

# ---- Postgres only pauses ------------------------------------------------------------------------

step_driver_pod() {
    before_fault
    kill_pods "$(pod_on "$node" node)" "$(pod_on '' controller)"
    only_a_pause "the driver's pods are killed"
}

# Of the bank's mount, as its node counts.
mount_pid() {
    local target
    target=/var/lib/kubelet/pods/$(field pod/postgres-0 .metadata.uid)/volumes/kubernetes.io~csi
    target+=/$(field "pvc/$bank_claim" .spec.volumeName)/mount
    kp exec "$(pod_on "$node" mounts)" -- pagefs status -jV "$target" | jq -e .pid
}

step_mount_process() {
    local pid
    before_fault
    pid=$(mount_pid) || give_up 'the mount has no status'
    must on "$node" kill -KILL "$pid"
    only_a_pause "the mount's process is killed"
}

step_mounts_pod() {
    before_fault
    kill_pods "$(pod_on "$node" mounts)"
    only_a_pause 'the pod of the mounts is killed'
}

# One of the two is the volume's owner. Each time, Postgres has to read and write new pages.
# A mount leaves a silent pageserver alone for 10 s, so reads may pause for that long.
step_pageserver() {
    local n
    local -x PGCONNECT_TIMEOUT=15
    before_fault
    for n in 0 1; do
        kill_pods "pagefs-pageserver-$n"
        ok "without pageserver $n, a checkpoint" ask "$bank" checkpoint
        must eventually settled
    done
    only_a_pause 'each pageserver is killed'
}

# The second can only be missed if the first is back, with all that it had.
step_safekeeper() {
    local n
    before_fault
    for n in 1 2; do
        kill_pods "pagefs-safekeeper-$n"
        must eventually settled
    done
    only_a_pause 'two safekeepers are killed in turn'
}

step_upgrade() {
    local pid
    before_fault
    upgrade_to two
    only_a_pause 'the chart is upgraded'
    json '[.items[].spec.containers[].image] | unique' '["localhost/pagefs:two"]' \
        '... all pods have the new image' kp get pods -o json
    pid=$(mount_pid)
    says "$(field "pod/$(pod_on "$node" mounts)" .metadata.uid -n pagefs)" \
        '... the mount is in the new pod' on "$node" cat "/proc/$pid/cgroup"
}

# ---- Postgres starts again -----------------------------------------------------------------------

# Prints the time of the first commit at another address than before.
first_commit_elsewhere() {
    awk -v from="$fault_at" -v old="$old_address" '$2 > from && $3 != old { print $2; exit }' \
        "$T/acked.main" | grep .
}

# has_moved NAME SINCE
has_moved() {
    ok "$1: Postgres commits again" eventually first_commit_elsewhere || give_up 'no server'
    figure "$1: $(seconds "$(first_commit_elsewhere) - $fault_at") s from $2" \
        'to the first commit elsewhere'
    not_ok '... on another node' has pod/postgres-0 .spec.nodeName "$node"
    audit "$1"
    ok '... its indexes match its tables' ask "$bank" "select bt_index_check('moved_pkey', true),
        bt_index_check('account_pkey', true)"
}

step_eviction() {
    before_fault
    must k cordon "$node"
    fault_at=$EPOCHREALTIME
    must k create --raw /api/v1/namespaces/default/pods/postgres-0/eviction -f - <<END
{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "postgres-0"}}
END
    has_moved 'the pod is evicted' 'the eviction'
    must k uncordon "$node"
    ok '... the old node has no mount' eventually no_mounts "$node"
}

# As Kubernetes' manual says for a node that was shut down without warning.
step_node_lost() {
    local taint=node.kubernetes.io/out-of-service=nodeshutdown:NoExecute
    before_fault
    must "$K/$node/power" off
    must k wait --for=condition=Ready=Unknown "node/$node" --timeout="${patience}s"
    fault_at=$EPOCHREALTIME
    must k taint node "$node" "$taint"
    has_moved 'the node is lost' 'its taint out-of-service'
    must "$K/$node/power" on
    must k wait --for=condition=Ready "node/$node" --timeout="${patience}s"
    must k taint node "$node" "$taint-"
    ok '... the node comes back, with its safekeeper' eventually settled
    ok '... and without a mount' no_mounts "$node"
}

# cut_off api|all|nothing: from what the node and its pods are cut off, from now on.
cut_off() {
    local match
    case $1 in
    api) match="tcp dport $(k config view -o 'jsonpath={..server}' | cut -d: -f3) drop" ;;
    all) match=drop ;;
    nothing) match= ;;
    esac
    must on "$node" nft -f - <<END
table ip cut
delete table ip cut
table ip cut {
    chain sent { type filter hook postrouting priority 200; oifname eth0 $match; }
    chain received { type filter hook prerouting priority -400; iifname eth0 ${match/dport/sport}; }
}
END
}

# The kubelet can't know, so the old server runs on.
abandon_pod() {
    must k cordon "$node"
    fault_at=$EPOCHREALTIME
    must k delete pod postgres-0 --force --grace-period=0
}
old_server_is_down() { ! on "$node" pg_isready -t 10 -h "$old_address"; }

# after_cut NAME CLIENT: the old server has acknowledged nothing since the new one's first commit.
after_cut() {
    kill -KILL -- "-$2"
    # shellcheck disable=SC2016 # for awk
    outputs '... the old server has never committed beside the new one' '' \
        awk -v from="$(first_commit_elsewhere)" '$2 > from' "$T/acked.$node"
    must k uncordon "$node"
    ok '... its mount is removed' eventually no_mounts "$node"
    ok '... all pods are ready' eventually settled
    ok '... money moves' money_moves main
    audit "$1, afterwards"
}

# The old server lives, and reaches the safekeepers: only fencing can stop it.
step_cut_from_api() {
    local client
    before_fault
    teller "$node" "$K/$node/enter" "$old_address" && client=$!
    cut_off api
    server second "$bank_claim" ".spec.nodeName = \"$(other_node "$node")\""
    ok 'a node is cut off from the API server: another pod is refused' \
        eventually mount_refused second FailedPrecondition
    remove pod/second
    ok '... and the old one goes on' money_moves "$node"
    abandon_pod
    has_moved 'that pod is deleted by force' 'the deletion'
    ok '... the old server is fenced, while its node is still cut off' eventually old_server_is_down
    cut_off nothing
    after_cut 'cut off from the API server' "$client"
}

# The old server waits in a commit, and gets its answer when it reaches the safekeepers again.
step_cut_from_all() {
    local client
    before_fault
    teller "$node" "$K/$node/enter" "$old_address" && client=$!
    must money_moves "$node"
    cut_off all
    abandon_pod
    has_moved 'a node is cut off from everything' "the pod's deletion"
    cut_off api
    ok '... when it reaches the safekeepers again, the old server is fenced' \
        eventually old_server_is_down
    cut_off nothing
    after_cut 'cut off from everything' "$client"
}

# Nobody keeps the mount's descriptors then.
step_dead_mount() {
    local restarts
    before_fault
    restarts=$(field pod/postgres-0 ..restartCount)
    kill_pods "$(pod_on "$node" node)" "$(pod_on "$node" mounts)"
    ok 'both pods of the driver on a node are killed: new ones are ready' eventually settled
    ok '... money moves again' money_moves main || return
    must ready postgres-0
    ok '... in the same pod, whose container was restarted' \
        test "$(field pod/postgres-0 ..restartCount)" -gt "$restarts"
    audit 'a dead mount'
    figure "a dead mount: the longest wait for a commit was $(longest_pause) s"
}
