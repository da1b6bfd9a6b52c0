# shellcheck shell=bash
# The steps that use claims as their owners would, while the bank is open.

# shellcheck disable=SC2016 # for the shell there
data_mode='stat -c %a "$PGDATA"'

step_second_pod() {
    local name
    before_fault
    server same-node "$bank_claim" ".spec.nodeName = \"$node\""
    server other-node "$bank_claim" ".spec.nodeName = \"$(other_node "$node")\""
    for name in same-node other-node; do
        ok "a second pod on the ${name/-/ } is refused, and told who has the claim" \
            eventually mount_refused "$name" 'FailedPrecondition.*postgres-0'
    done
    remove pods same-node other-node
    fails 2 'No such file' 'a pod reaches no other branch' \
        k exec postgres-0 -- sh -c 'ls "$(findmnt -no TARGET -t fuse.pagefs)/.pagefs/branches"'
    only_a_pause 'second pods'
}

# The kubelet's own way would make each data directory 2770 at the second start.
step_fs_group() {
    local as_root='.spec.securityContext = {fsGroup: 4321} | .spec.containers[0] |= (
        del(.securityContext) | .volumeMounts[0].mountPath as $root |
        (.env[] | select(.name == "PGDATA")).value = $root)'
    local as_user='.spec.securityContext = {runAsUser: 999, runAsGroup: 999, fsGroup: 4321}'
    claim below 1Gi
    claim at-root 1Gi
    for start in first second; do
        server below below "$as_user"
        server at-root at-root "$as_root"
        ok "with fsGroup, Postgres starts a $start time without root" answers below
        says '^2?700$' '... its data directory is private' k exec below -- sh -c "$data_mode"
        ok "... also if that is the volume's root" answers at-root
        remove pods below at-root
    done
    remove pvc below at-root
}

branches_are() { test "$(pagefs_there branch list -HV "$1" | wc -l)" = "$2"; }

step_inline() {
    local volume branches
    bank_open
    volume=$(volume_id "$bank_claim") && volume=${volume%/*}
    branches=$(pagefs_there branch list -HV "$volume" | wc -l)
    cp "$T/acked.main" "$T/then"
    # On the node that has its source mounted.
    example inline "s/^spec:/&\n  nodeName: $(node_of postgres-0)/"
    ok 'Postgres starts on an inline volume' answers trial || return
    audit 'inline' "$(address_of trial)" "$T/then"
    must ask_pod trial 'drop table moved'
    audit '... the original is not changed by it'
    ok '... it is a branch' branches_are "$volume" $((branches + 1))
    remove pod/trial
    ok '... which goes with its pod' eventually branches_are "$volume" "$branches"
}

step_past() {
    local moment
    bank_open
    cp "$T/acked.main" "$T/then"
    must money_moves main
    moment=$(now)
    must money_moves main
    must ask "$bank" 'create table too_late ()'
    example clone "s/\"-5min\"/\"$moment\"/"
    ok 'Postgres starts on a clone from a time' answers earlier || return
    audit 'the clone' "$(address_of earlier)" "$T/then"
    fails 1 'does not exist' '... and nothing later' ask_pod earlier 'table too_late'
    must ask "$bank" 'drop table too_late'
    remove pod/earlier pvc/earlier
}

step_snapshot() {
    local volume
    bank_open
    cp "$T/acked.main" "$T/then"
    example snapshot
    ok 'a snapshot is taken, and Postgres starts on its restore' answers restored || return
    remove volumesnapshot/before-migration
    audit '... also when the snapshot is deleted' "$(address_of restored)" "$T/then"

    must ask_pod restored 'create table own as select 1'
    claim child "$(field pvc/restored .status.capacity.storage)" restored
    must eventually has pvc/child .status.phase Bound
    volume=$(field pvc/restored .spec.volumeName)
    remove pod/restored pvc/restored
    must k wait --for=delete "pv/$volume" --timeout="${patience}s"
    server child child
    ok 'a clone starts after its source was deleted' answers child || return
    says '^1$' '... with what the source has written' ask_pod child 'table own'
    audit '... and what that has inherited' "$(address_of child)" "$T/then"
    remove pod/child pvc/child
}

# Of data that can't be compressed.
write_mib() { k exec small -- dd if=/dev/urandom "of=/data/$1" bs=1M "count=$1" conv=fsync; }

step_expansion() {
    claim small 64Mi
    server small small '.spec.securityContext = {} | .spec.containers = [{name: "shell",
        image: "localhost/busybox:1", volumeMounts: [{name: "data", mountPath: "/data"}]}]'
    must ready small
    fails 1 'quota|space' 'a claim is full at its size' write_mib 150
    must k patch pvc small -p '{"spec": {"resources": {"requests": {"storage": "1Gi"}}}}'
    ok '... it is expanded' eventually has pvc/small .status.capacity.storage 1Gi
    ok '... and has room, in the same pod' eventually write_mib 150
    remove pod/small pvc/small
}

# The client is the bank's pod, which has pagefs and psql.
step_gateway() {
    local volume token
    bank_open
    volume=$(volume_id "$bank_claim") && volume=${volume%/*}
    token=$(kp exec pagefs-gateway-0 -- pagefs token create "test-$EPOCHSECONDS" --volume '*')
    kp get secret pagefs-gateway-tls -o 'jsonpath={.data.ca\.crt}' | base64 -d >"$T/ca.pem"
    # shellcheck disable=SC2016 # for the shell there
    says $'^2000000\n0$' 'the gateway gives a copy of the claim, and its client may change that' \
        k exec -i postgres-0 -- env "PAGEFS_TOKEN=$token" PAGEFS_CA=/dev/shm/ca.pem \
        "PAGEFS_URL=https://pagefs-gateway.pagefs.svc:8433/$volume" sh -ec '
        cat >$PAGEFS_CA
        PGSSLMODE=verify-full PGSSLROOTCERT=$PAGEFS_CA pagefs db run -- psql -XAtq \
            -c "select sum(money) from account" -c "delete from account" \
            -c "select count(*) from account"' <"$T/ca.pem"
    audit '... the original is not changed by it'
}
