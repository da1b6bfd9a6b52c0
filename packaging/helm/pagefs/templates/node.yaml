{{- $it := list . "node" -}}
{{- $values := .Values.node -}}
{{- $kubelet := clean .Values.kubeletDir -}}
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
  # Whether the pod that holds a claim is gone from this cluster; the source of an inline volume.
  - {apiGroups: [""], resources: [pods, persistentvolumeclaims, persistentvolumes], verbs: [get]}
  - {apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get]}
---
{{ include "pagefs.binding" (append $it "ClusterRole") }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "pagefs.selector" $it | nindent 6 }}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 10%}
  template:
    metadata: {{- include "pagefs.podMetadata" $it | nindent 6 }}
    spec:
      {{- include "pagefs.pod" $it | nindent 6 }}
      serviceAccountName: {{ include "pagefs.name" $it }}
      containers:
        - {{- include "pagefs.container" $it | nindent 10 }}
          # It doesn't mount. It gives the root of a volume to a pod's fsGroup.
          securityContext:
            runAsUser: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL], add: [CHOWN, DAC_OVERRIDE, FOWNER, FSETID]}
            seLinuxOptions: {type: spc_t}
          command: [pagefs-csi]
          args:
            - --role=node
            - --endpoint=unix:///registration/csi.pagefs.io.sock
            - --volumes=pagefs://{{ include "pagefs.pageservers" . }}
            - --node-id=$(NODE_NAME)
            - {{ print "--state-dir=" (clean .Values.stateDir) | quote }}
            - --metrics=*:9809
            {{- range $values.inlineFrom }}
            - {{ print "--inline-from=" . | quote }}
            {{- end }}
            {{- range $values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            {{- include "pagefs.tlsEnv" . | nindent 12 }}
          ports:
            - {name: metrics, containerPort: 9809}
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe: {{- include "pagefs.liveness" . | nindent 12 }}
          volumeMounts:
            - {name: registration, mountPath: /registration}
            - {name: pods, mountPath: {{ print $kubelet "/pods" | quote }}, mountPropagation: HostToContainer}
            - {name: state, mountPath: {{ clean .Values.stateDir | quote }}}
            - {{ include "pagefs.tlsMount" . }}
      volumes:
        - name: registration
          hostPath: {path: {{ print $kubelet "/plugins_registry" | quote }}, type: Directory}
        - name: pods
          hostPath: {path: {{ print $kubelet "/pods" | quote }}, type: Directory}
        - name: state
          hostPath: {path: {{ clean .Values.stateDir | quote }}, type: DirectoryOrCreate}
        - {{- include "pagefs.tlsVolume" $it | nindent 10 }}
{{- $gke := or (contains "-gke" .Capabilities.KubeVersion.Version) (.Capabilities.APIVersions.Has "networking.gke.io/v1") }}
{{- if and $gke (hasPrefix "system-" $values.priorityClassName) }}
---
# Outside of kube-system, GKE admits pods of such a class only where a quota names it.
apiVersion: v1
kind: ResourceQuota
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
spec:
  hard: {pods: 1M}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [{{ quote $values.priorityClassName }}]}
{{- end }}
