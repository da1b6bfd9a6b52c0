{{- $it := list . "controller" -}}
{{- $values := .Values.controller -}}
{{- $sidecars := .Values.sidecars -}}
{{- $snapshots := include "pagefs.snapshots" . -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "pagefs.name" $it }}
  labels: {{- include "pagefs.labels" $it | nindent 4 }}
rules:
  # The driver: a claim's point, and whether the pod of an inline volume is gone from this cluster.
  - {apiGroups: [""], resources: [persistentvolumeclaims, pods], verbs: [get]}
  - {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
  {{- if $sidecars.enabled }}
  # The provisioner and the resizer.
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, update, patch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get, list, watch]}
  # For a class that waits for the first consumer, the provisioner looks at the chosen node.
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
  {{- if $snapshots }}
  # The snapshotter, and the provisioner when it restores.
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots, volumesnapshotclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, update, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [update, patch]}
  {{- end }}
  {{- end }}
---
{{ include "pagefs.binding" (append $it "ClusterRole") }}
{{- if $sidecars.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, create, update]}
---
{{ include "pagefs.binding" (append $it "Role") }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
spec:
  replicas: {{ $values.replicas }}
  selector:
    matchLabels: {{- include "pagefs.selector" $it | nindent 6 }}
  template:
    metadata: {{- include "pagefs.podMetadata" $it | nindent 6 }}
    spec:
      {{- include "pagefs.pod" $it | nindent 6 }}
      {{- include "pagefs.spread" $it | nindent 6 }}
      serviceAccountName: {{ include "pagefs.name" $it }}
      securityContext: {{- include "pagefs.plainUser" . | nindent 8 }}
      containers:
        - {{- include "pagefs.container" $it | nindent 10 }}
          securityContext: {{- include "pagefs.noPrivileges" . | nindent 12 }}
          command: [pagefs-csi]
          args:
            - --role=controller
            - --endpoint=unix:///csi/csi.sock
            - --volumes=pagefs://{{ include "pagefs.pageservers" . }}
            - --metrics=*:9809
            {{- range $values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env: {{- include "pagefs.tlsEnv" . | nindent 12 }}
          ports:
            - {name: metrics, containerPort: 9809}
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe: {{- include "pagefs.liveness" . | nindent 12 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {{ include "pagefs.tlsMount" . }}
        {{- /* The metadata names the claim, whose annotation may have a point. Expanding is online. */}}
        {{- $flags := dict "provisioner" "--extra-create-metadata" "resizer" "--handle-volume-inuse-error=false" }}
        {{- if $snapshots }}
        {{- $_ := set $flags "snapshotter" "--extra-create-metadata" }}
        {{- end }}
        {{- range $name, $flag := ternary $flags dict $sidecars.enabled }}
        - name: {{ $name }}
          image: {{ printf "%s/%s" $sidecars.registry (get $sidecars $name) | quote }}
          resources: {{- toYaml $sidecars.resources | nindent 12 }}
          securityContext: {{- include "pagefs.noPrivileges" $ | nindent 12 }}
          args:
            - --csi-address=/csi/csi.sock
            - --leader-election
            - --timeout=60s
            - {{ $flag }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {}}
        - {{- include "pagefs.tlsVolume" $it | nindent 10 }}
