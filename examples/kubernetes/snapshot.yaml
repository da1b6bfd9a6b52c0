# A snapshot of the running database of statefulset.yaml, and a second server restored from it.
# The cluster needs the snapshot controller and its CRDs.
#
#   kubectl apply -f snapshot.yaml
#   kubectl exec -it restored -- psql -U postgres
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshot
metadata:
  name: before-migration
spec:
  volumeSnapshotClassName: pagefs
  source: {persistentVolumeClaimName: data-postgres-0}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: restored
spec:
  storageClassName: pagefs
  accessModes: [ReadWriteOnce]
  dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: before-migration}
  resources:
    requests: {storage: 20Gi}
---
apiVersion: v1
kind: Pod
metadata:
  name: restored
spec:
  securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
  containers:
    - name: postgres
      image: postgres:17
      env:
        - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
      readinessProbe:
        exec:
          command: [sh, -c, 'head -c1 "$PGDATA/PG_VERSION" >/dev/null && pg_isready -qU postgres']
        periodSeconds: 2
        timeoutSeconds: 10
      volumeMounts:
        - {name: data, mountPath: /var/lib/postgresql/data}
  volumes:
    - name: data
      persistentVolumeClaim: {claimName: restored}
