{{- $it := list . "safekeeper" -}}
{{- $values := .Values.safekeeper -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
spec:
  replicas: {{ $values.replicas }}
  ordinals: {start: 1}
  serviceName: {{ include "pagefs.name" (list . "pods") }}
  # No pod waits for another to start. Upgrades still go one by one, each until it is ready.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {{- include "pagefs.selector" $it | nindent 6 }}
  template:
    metadata: {{- include "pagefs.podMetadata" $it | nindent 6 }}
    spec:
      {{- include "pagefs.pod" $it | nindent 6 }}
      {{- include "pagefs.spread" (append $it $values.spread) | nindent 6 }}
      automountServiceAccountToken: false
      securityContext: {{- include "pagefs.plainUser" . | nindent 8 }}
      containers:
        - {{- include "pagefs.container" $it | nindent 10 }}
          securityContext: {{- include "pagefs.noPrivileges" . | nindent 12 }}
          command: [pagefs-safekeeper]
          args:
            - --id=$(POD_INDEX)
            - --data-dir=/var/lib/pagefs/safekeeper
            - --listen=*:5454
            - --metrics=*:9454
            - --trim
            - --reserve={{ $values.reserve }}
            - --ca=/etc/pagefs/tls/ca.crt
            - --cert=/etc/pagefs/tls/tls.crt
            - --key=/etc/pagefs/tls/tls.key
            {{- range $values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            {{- if .Values.zoneLabel }}
            {{- include "pagefs.zoneEnv" . | nindent 12 }}
            {{- end }}
          ports:
            - {name: pagefs, containerPort: 5454}
            - {name: metrics, containerPort: 9454}
          # Ready means that another one may stop. The threshold allows for its Service to follow.
          readinessProbe:
            httpGet: {path: /ready, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            successThreshold: 3
            failureThreshold: 2
          # A restart mends neither a full disk nor a damaged journal.
          livenessProbe:
            httpGet: {path: '/health?of=process', port: metrics}
            periodSeconds: 30
            timeoutSeconds: 20
            failureThreshold: 10
          volumeMounts:
            - {name: data, mountPath: /var/lib/pagefs}
            - {{ include "pagefs.tlsMount" . }}
      volumes:
        - {{- include "pagefs.tlsVolume" $it | nindent 10 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec: {{- include "pagefs.claim" $values.storage | nindent 8 }}
{{- include "pagefs.servers" (append $it 5454) }}
