{{- $labels := include "pagefs.labels" (list . "controller") -}}
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.pagefs.io
  labels: {{- $labels | nindent 4 }}
spec:
  attachRequired: false
  podInfoOnMount: true
  fsGroupPolicy: File  # the kubelet leaves that to the driver, which has VOLUME_MOUNT_GROUP
  volumeLifecycleModes: [Persistent, Ephemeral]
{{- with .Values.storageClass }}
{{- if .create }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ quote .name }}
  labels: {{- $labels | nindent 4 }}
  {{- if .default }}
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
  {{- end }}
provisioner: csi.pagefs.io
reclaimPolicy: {{ .reclaimPolicy }}
volumeBindingMode: Immediate  # every node reaches every volume
allowVolumeExpansion: true
{{- with .parameters }}
parameters:
  {{- range $key, $value := . }}
  {{ quote $key }}: {{ include "pagefs.text" $value | quote }}
  {{- end }}
{{- end }}
{{- with .mountOptions }}
mountOptions: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
{{- if include "pagefs.snapshots" . }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ quote .Values.snapshots.className }}
  labels: {{- $labels | nindent 4 }}
  annotations:
    # This counts among the classes of one driver.
    snapshot.storage.kubernetes.io/is-default-class: "true"
driver: csi.pagefs.io
deletionPolicy: {{ .Values.snapshots.deletionPolicy }}
{{- end }}
