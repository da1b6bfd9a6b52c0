# A pod with a copy of the database of statefulset.yaml that goes when the pod does, as for a test.
#
#   kubectl apply -f inline.yaml
#   kubectl exec -it trial -- psql -U postgres
#   kubectl delete pod trial
apiVersion: v1
kind: Pod
metadata:
  name: trial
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
      csi:
        driver: csi.pagefs.io
        volumeAttributes:
          claim: data-postgres-0  # in the pod's namespace
          # point: "-5min"
