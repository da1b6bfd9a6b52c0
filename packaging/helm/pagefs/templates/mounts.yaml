{{- $it := list . "mounts" -}}
{{- $pods := print (clean .Values.kubeletDir) "/pods" -}}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "pagefs.selector" $it | nindent 6 }}
  # The new pod takes the mounts from the old one, which is only stopped when that is done.
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 10%, maxUnavailable: 0}
  template:
    metadata: {{- include "pagefs.podMetadata" $it | nindent 6 }}
    spec:
      {{- include "pagefs.pod" (list . "node") | nindent 6 }}
      automountServiceAccountToken: false
      # A mount must see the processes that write to it, or pages could be torn.
      hostPID: true
      terminationGracePeriodSeconds: 60
      containers:
        - {{- include "pagefs.container" $it | nindent 10 }}
          securityContext: {privileged: true, runAsUser: 0}
          command: [pagefs-csi]
          args:
            - --role=mounts
            - {{ print "--state-dir=" (clean .Values.stateDir) | quote }}
            - --metrics=*:9809
            {{- with .Values.mounts.options }}
            - {{ print "-o" (join "," .) | quote }}
            {{- end }}
          env: {{- include "pagefs.tlsEnv" . | nindent 12 }}
            # The kubelet evicts pods when less than 10 or 15 % of a disk is free.
            - {name: PAGEFS_CACHE_KEEP_FREE, value: "20"}
            {{- if .Values.zoneLabel }}
            {{- include "pagefs.zoneEnv" . | nindent 12 }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 9809}
          # No probe may kill it: the node's mounts are in it.
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          # All versions must have these at the same paths.
          volumeMounts:
            - {name: pods, mountPath: {{ quote $pods }}, mountPropagation: Bidirectional}
            - {name: state, mountPath: {{ clean .Values.stateDir | quote }}}
            - {name: cache, mountPath: /var/cache/pagefs}
            - {{ include "pagefs.tlsMount" . }}
      volumes:
        - name: pods
          hostPath: {path: {{ quote $pods }}, type: Directory}
        - name: state
          hostPath: {path: {{ clean .Values.stateDir | quote }}, type: DirectoryOrCreate}
        - name: cache
          hostPath: {path: {{ clean .Values.cacheDir | quote }}, type: DirectoryOrCreate}
        - {{- include "pagefs.tlsVolume" $it | nindent 10 }}
