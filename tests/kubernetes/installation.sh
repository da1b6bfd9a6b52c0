# shellcheck shell=bash
# The steps that make the cluster, the images and the bank, and that remove pagefs again.

step_cluster() {
    test ! -x "$K/stop" || must "$K/stop"
    test -n "${KEEP_CLUSTER-}" || at_end+=("test ! -x '$K/stop' || '$K/stop'")
    ok 'a cluster of three nodes starts' "$here/cluster.sh" "$K" 3
}

# Two images with these programs, which differ as two releases would: no file of pagefs is shared.
load_programs() {
    must images programs "$1" one
    must images programs "$1" two
    ok 'the nodes get the images' images load localhost/pagefs:{one,two}
}

# In the cluster's namespaces, so that what podman makes ends with them.
in_container() {
    "$K/enter" "$here/images.sh" "$K" podman --runtime runc run --rm --network none \
        --ulimit "nofile=$(ulimit -Hn)" --ulimit nproc=4096 --timeout "$patience" "$@"
}

step_image() {
    local image=localhost/pagefs:packaged debs=${PAGEFS_DEBS:?is set by the Makefile} program
    ok 'podman builds the image' images packages "$debs" || return
    says '[Uu]sage' '... which says what it is' in_container "$image"
    for program in pagefs-{safekeeper,pageserver,gateway,csi}; do
        says "^$program " "... has $program" in_container "$image" "$program" --version
    done
    # shellcheck disable=SC2016 # for the shell there
    says $'\n1$' '... and runs Postgres on a mount, and a branch of it, as the guide says' \
        in_container --device /dev/fuse --cap-add SYS_ADMIN,SYS_PTRACE "$image" bash -ec '
        mkfs.pagefs /srv/volume
        mount --mkdir -t pagefs /srv/volume /srv/pg -o branch=main,supervise
        pg_createcluster 15 shop --datadir /srv/pg/data --start
        cd /tmp && runuser -u postgres -- psql -c "create table t as select 1"
        pagefs branch create dev
        pagefs pg start dev --port 5441
        runuser -u postgres -- psql -p 5441 -Atc "table t"'
    for program in "$debs"/*.deb; do dpkg-deb -x "$program" "$T/unpacked"; done
    must images load localhost/postgres:stand-in
    load_programs "$T/unpacked/usr"
}

# Only on request: the programs of the last build, in place of those that run.
step_programs() {
    load_programs "$PAGEFS_BIN"
    kp get statefulset pagefs-safekeeper >/dev/null 2>&1 || return 0
    upgrade_to one
    must eventually settled
}

# helm_chart COMMAND TAG [OPTION…]
# shellcheck disable=SC2154 # they are in the file
helm_chart() {
    # shellcheck source=/dev/null
    . "$K/state/s3"
    "$K/enter" helm "$1" pagefs "$top/packaging/helm/pagefs" -n pagefs -f "$here/values.yaml" \
        --set "image.tag=$2,store.bucket=$s3_bucket,store.endpoint=$s3_endpoint" \
        --set "store.accessKey=$s3_access_key,store.secretKey=$s3_secret_key" "${@:3}"
}
upgrade_to() { must helm_chart upgrade "$1" --set "podAnnotations.upgrade=at-$EPOCHSECONDS"; }

# They end with the cluster, so that it also serves those who try things by hand.
start_sidecars() {
    setsid -f "$K/enter" flock -n /run/sidecars /usr/bin/python3 "$here/sidecars.py" "$K" pagefs \
        app.kubernetes.io/component=controller </dev/null >>"$K/log/sidecars" 2>&1
}

step_install() {
    must k apply -f "$here/snapshot-types.yaml"
    must k wait --for=condition=Established crd --all
    ok 'helm install' helm_chart install one --create-namespace --wait --timeout "${patience}s" ||
        return
    ok '... all pods are ready' eventually settled
    is "$(kp get pods -l app.kubernetes.io/component=safekeeper \
        -o 'jsonpath={.items[*].spec.nodeName}' | xargs -n1 | sort | xargs)" 'node1 node2 node3' \
        '... each zone has a safekeeper'
    ok '... of which one may be disrupted' eventually kp wait pdb/pagefs-safekeeper \
        '--for=jsonpath={.status.disruptionsAllowed}=1' --timeout=10s
    json '[.items[].spec.drivers[].name] | length' 3 '... each kubelet knows the driver' \
        k get csinodes -o json
    start_sidecars
}

step_postgres() {
    must k create secret generic postgres "--from-literal=password=$PGPASSWORD"
    example statefulset
    must k apply -f - <<END
apiVersion: v1
kind: Service
metadata: {name: bank}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: postgres-0}
END
    ok 'the example of a StatefulSet becomes ready' ready postgres-0 || return
    # shellcheck disable=SC2016 # for the shell there
    says '^fuse.pagefs$' '... on pagefs' \
        k exec postgres-0 -- sh -c 'findmnt -no FSTYPE -T "$PGDATA"'
    ok '... and gets a bank' ask "$bank" "
        create table account (id int primary key, money bigint, filler text);
        insert into account select n, 1000, repeat('x', 200) from generate_series(1, 2000) n;
        create table moved (name text primary key);
        create extension amcheck"
}

no_volumes() { test -z "$(pagefs_there volume list -H || echo failed)"; }
no_mounts() { ! on "$1" grep fuse.pagefs /proc/self/mounts; }

step_uninstall() {
    local node
    bank_close
    remove statefulset/postgres service/{postgres,bank} secret/postgres
    remove pvc --all
    ok 'with the last claim, all volumes are deleted' eventually no_volumes
    for node in node{1,2,3}; do ok "... and $node has no mount" eventually no_mounts "$node"; done
    ok 'helm uninstall' "$K/enter" helm uninstall pagefs -n pagefs --wait
    ok '... leaves no pod' kp wait --for=delete pods --all --timeout="${patience}s"
}
