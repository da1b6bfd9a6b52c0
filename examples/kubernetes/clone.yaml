# The database of statefulset.yaml as it was five minutes ago, as a writable copy. It must be
# that old. Without the annotation, the clone has all that was committed when it was made.
#
#   kubectl apply -f clone.yaml
#   kubectl exec -it earlier -- psql -U postgres
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: earlier
  annotations:
    csi.pagefs.io/point: "-5min"  # or "2026-12-22 21:06 Europe/Berlin", or "before-xid:7731"
spec:
  storageClassName: pagefs
  accessModes: [ReadWriteOnce]
  dataSource: {kind: PersistentVolumeClaim, name: data-postgres-0}
  resources:
    requests: {storage: 20Gi}  # at least that of the source
---
apiVersion: v1
kind: Pod
metadata:
  name: earlier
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
      persistentVolumeClaim: {claimName: earlier}
