# A CloudNativePG cluster whose replicas are clones. This has NOT been run: it follows that
# project's documentation and source.
#
# The operator makes a new replica from the newest backup by volume snapshot, which here is a
# branch and copies nothing. It does so only if the cluster archives its WAL; otherwise, and before
# the first backup, it uses pg_basebackup. So this needs the Barman Cloud plugin, the snapshot
# controller, a Secret `archive` with the keys, and an operator later than 1.27.0, which doesn't
# count a plugin as an archive. Begin with one instance:
#
#   kubectl apply -f cloudnative-pg.yaml
#   kubectl get backups --watch      # until one is completed
#   kubectl patch clusters.postgresql.cnpg.io shop --type merge -p '{"spec": {"instances": 3}}'
apiVersion: barmancloud.cnpg.io/v1
kind: ObjectStore
metadata:
  name: shop
spec:
  configuration:
    destinationPath: s3://BUCKET/wal
    s3Credentials:
      accessKeyId: {name: archive, key: AWS_ACCESS_KEY_ID}
      secretAccessKey: {name: archive, key: AWS_SECRET_ACCESS_KEY}
---
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata:
  name: shop
spec:
  instances: 1
  # Its clones are replicas, and one of them may become the primary, so they aren't copies.
  inheritedMetadata:
    annotations: {csi.pagefs.io/role: original}
  # No walStorage: with data and WAL in one volume, every moment of its history is a whole database.
  storage:
    storageClass: pagefs
    size: 20Gi
  postgresql:
    # full_page_writes stays on, since the operator uses pg_rewind and backs up standbys.
    parameters:
      wal_init_zero: "off"
      wal_recycle: "off"
  plugins:
    - name: barman-cloud.cloudnative-pg.io
      isWALArchiver: true
      parameters: {barmanObjectName: shop}
  backup:
    volumeSnapshot:
      className: pagefs
      snapshotOwnerReference: backup  # deleting a Backup deletes its snapshot
      onlineConfiguration: {immediateCheckpoint: true}
---
# A new replica replays the WAL since the last of these. The operator never deletes old ones.
apiVersion: postgresql.cnpg.io/v1
kind: ScheduledBackup
metadata:
  name: shop
spec:
  cluster: {name: shop}
  method: volumeSnapshot
  schedule: "0 0 3 * * *"
  immediate: true
