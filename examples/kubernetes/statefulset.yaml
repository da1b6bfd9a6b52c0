# Stock Postgres on pagefs. The other examples, but for CloudNativePG's, begin with its claim.
#
#   kubectl create secret generic postgres --from-literal=password=SECRET
#   kubectl apply -f statefulset.yaml
#   kubectl exec -it postgres-0 -- psql -U postgres
apiVersion: v1
kind: Service
metadata:
  name: postgres
spec:
  selector: {app: postgres}
  ports:
    - {name: postgres, port: 5432}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: postgres
spec:
  replicas: 1
  serviceName: postgres
  selector:
    matchLabels: {app: postgres}
  template:
    metadata:
      labels: {app: postgres}
    spec:
      securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999}
      terminationGracePeriodSeconds: 120
      containers:
        - name: postgres
          image: postgres:17
          # No page is ever torn, and zeroing or renaming WAL files gains nothing here. Turn
          # full_page_writes on before you add an archive, or a standby on other storage.
          args: [-c, full_page_writes=off, -c, wal_init_zero=off, -c, wal_recycle=off]
          env:
            - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
            - name: POSTGRES_PASSWORD
              valueFrom:
                secretKeyRef: {name: postgres, key: password}
          ports:
            - {name: postgres, containerPort: 5432}
          # pg_isready alone succeeds on a mount that is dead or fenced. Opening a file doesn't.
          startupProbe:
            exec:
              command: [sh, -c, 'head -c1 "$PGDATA/PG_VERSION" >/dev/null']
            periodSeconds: 1
            timeoutSeconds: 10
            failureThreshold: 600
          readinessProbe:
            exec:
              command: [sh, -c, 'head -c1 "$PGDATA/PG_VERSION" >/dev/null && pg_isready -qh localhost -U postgres']
            periodSeconds: 2
            timeoutSeconds: 10
          # A restarted container gets the repaired mount. A pause, as in an upgrade, must be no
          # reason for that: so the timeout is long, while an error counts at once.
          livenessProbe:
            exec:
              command: [sh, -c, 'head -c1 "$PGDATA/PG_VERSION" >/dev/null']
            periodSeconds: 5
            timeoutSeconds: 100
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: shm, mountPath: /dev/shm}
      volumes:
        - {name: shm, emptyDir: {medium: Memory}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        storageClassName: pagefs
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
