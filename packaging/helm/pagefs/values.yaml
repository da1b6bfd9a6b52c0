# docs/guides/kubernetes.md explains these. Only store.bucket has no default.

image:
  # Built from packaging/Containerfile.
  repository: localhost/pagefs
  tag: ""  # by default the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []  # names of Secrets

# Where the volumes are. Only the pageservers reach it.
store:
  scheme: s3  # or az for Azure, gs for Google
  account: ""  # Azure's storage account
  bucket: ""  # or Azure's container
  prefix: pagefs
  endpoint: ""  # of a store other than Amazon's, such as https://s3.example:9000
  region: ""
  # Give the keys here, or in an existing Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
  # For az and gs, use a Secret with the variables that pagefs-objstore(8) names.
  # With neither, the pageservers use their role: see pageserver.serviceAccountAnnotations.
  accessKey: ""
  secretKey: ""
  existingSecret: ""
  # A Secret whose file `credentials.json` is Google's, such as a service account's key.
  credentialsSecret: ""
  # A Secret whose file `ca.crt` has the authority of the store's own certificate.
  caSecret: ""
  # A Secret whose file `key` encrypts all new volumes. Without it they can't be read: keep a copy.
  encryptionSecret: ""

# The label from which servers and mounts learn their zone: topology.kubernetes.io/zone. It must be
# on the pods, where Kubernetes copies it from the node since 1.35. "": pagefs knows no zones.
zoneLabel: ""

safekeeper:
  # A commit waits for a majority of them. See the guide before you change this for existing volumes.
  replicas: 3
  # preferred: in different zones and on different nodes, where the cluster has them.
  # nodes: never two on a node. zones: that, and evenly over the zones, which all nodes must name.
  spread: preferred
  # Every commit waits for these disks. Kubernetes doesn't let an upgrade change the two values.
  storage:
    className: ""  # by default the cluster's default class
    size: 20Gi
  reserve: 1G  # appends are refused while less of the disk is free
  extraArgs: []
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

pageserver:
  replicas: 2
  # Its disk only has copies. Without a size it is an emptyDir, else a claim that goes with the pod.
  storage:
    className: ""
    size: ""
  options: []  # of pagefs-pageserver(8), such as cache_size=50G
  extraArgs: []
  extraEnv: []
  serviceAccountAnnotations: {}  # such as eks.amazonaws.com/role-arn
  resources:
    requests: {cpu: 100m, memory: 256Mi}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

# For safekeepers and pageservers without a priorityClassName: they are evicted after their users.
priorityClass:
  create: true

# Gives databases to whoever has a token: see docs/guides/databases.md. Its pod is privileged.
gateway:
  enabled: true
  # Its public names, for its certificate. The first one stands in the URLs of databases.
  hosts: []
  # A Secret with tls.crt and tls.key, to show to clients instead of the chart's own certificate.
  tlsSecret: ""
  service:
    type: ClusterIP
    annotations: {}
  # For tokens and the records of databases.
  storage:
    className: ""
    size: 1Gi
  extraArgs: []  # of pagefs-gateway(8), such as --max-servers=20
  resources:
    requests: {cpu: 10m, memory: 64Mi}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

controller:
  replicas: 2
  extraArgs: []
  resources:
    requests: {cpu: 10m, memory: 32Mi}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

# Kubernetes' own containers that call the controller.
sidecars:
  enabled: true
  registry: registry.k8s.io/sig-storage
  provisioner: csi-provisioner:v5.3.0
  snapshotter: csi-snapshotter:v8.3.0
  resizer: csi-resizer:v1.14.0
  resources:
    requests: {cpu: 10m, memory: 32Mi}

# The driver on each node. The pod with the mounts runs on the same nodes.
node:
  # Patterns of VOLUME/BRANCH from which any pod may have an inline volume, such as "samples/*".
  # "samples/*@*" allows their past.
  inlineFrom: []
  extraArgs: []
  resources:
    requests: {cpu: 10m, memory: 32Mi}
  priorityClassName: system-node-critical
  nodeSelector: {}
  tolerations:
    - operator: Exists

mounts:
  options: []  # of mount.pagefs(8), for all mounts, such as scratch_size=10G
  # Set no limits: all mounts of a node are in this pod. During an upgrade there are two of it.
  # On a busy node it gets CPU in proportion to its request, and every query's I/O waits for that.
  resources:
    requests: {cpu: 50m, memory: 128Mi}

# Directories on the nodes. Don't change them while volumes are mounted.
kubeletDir: /var/lib/kubelet
stateDir: /var/lib/pagefs/csi
cacheDir: /var/cache/pagefs

certificates:
  # false: you provide the Secrets, for example by cert-manager.
  create: true
  resources:
    requests: {cpu: 1m, memory: 16Mi}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []

# Kubernetes can't change a class: delete it before an upgrade that does. Its volumes stay.
storageClass:
  create: true
  name: pagefs
  default: false
  reclaimPolicy: Delete
  parameters: {}  # see pagefs-csi(8), such as retention: 30d
  mountOptions: []

# Below, auto means: if the cluster has the CRD. `helm template` can't know, so give it true.
snapshots:
  enabled: auto
  className: pagefs
  deletionPolicy: Delete

metrics:
  serviceMonitor: auto
  alerts: auto
  interval: 30s
  labels: {}  # by which your Prometheus selects the two, such as release: prometheus

podAnnotations: {}
podLabels: {}
