{{- $it := list . "pageserver" -}}
{{- $name := include "pagefs.name" $it -}}
{{- $values := .Values.pageserver -}}
{{- $store := .Values.store -}}
{{- $scheme := default "s3" $store.scheme -}}
{{- $keys := ternary (include "pagefs.name" (list . "store")) $store.existingSecret (not (empty $store.accessKey)) -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "pagefs.metadata" $it | nindent 2 }}
  annotations: {{- toYaml $values.serviceAccountAnnotations | nindent 4 }}
automountServiceAccountToken: false
{{- $annotations := dict }}
{{- if $store.accessKey }}
{{- $_ := set $annotations "pagefs.io/store-keys" (print $store.accessKey $store.secretKey | sha256sum | trunc 8) }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "pagefs.metadata" (list . "store") | nindent 2 }}
data:
  AWS_ACCESS_KEY_ID: {{ b64enc $store.accessKey | quote }}
  AWS_SECRET_ACCESS_KEY: {{ b64enc $store.secretKey | quote }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
spec:
  replicas: {{ $values.replicas }}
  serviceName: {{ include "pagefs.name" (list . "pods") }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "pagefs.selector" $it | nindent 6 }}
  template:
    {{- $metadata := include "pagefs.podMetadata" (append $it $annotations) | fromYaml }}
    {{- if hasKey (default dict $values.serviceAccountAnnotations) "azure.workload.identity/client-id" }}
    {{- $_ := set $metadata.labels "azure.workload.identity/use" "true" }}
    {{- end }}
    metadata: {{- toYaml $metadata | nindent 6 }}
    spec:
      {{- include "pagefs.pod" $it | nindent 6 }}
      {{- include "pagefs.spread" $it | nindent 6 }}
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: 150
      securityContext: {{- include "pagefs.plainUser" . | nindent 8 }}
      containers:
        - {{- include "pagefs.container" $it | nindent 10 }}
          securityContext: {{- include "pagefs.noPrivileges" . | nindent 12 }}
          command: [pagefs-pageserver]
          args:
            - {{ printf "--volumes=%s://%s/%s" $scheme (include "pagefs.text" $store.bucket) (default "" $store.prefix) | trimSuffix "/" | quote }}
            - --listen=*:5455
            - --advertise=$(POD_ADDRESS)
            - -osafekeepers={{ include "pagefs.safekeepers" . }}
            - -opageservers={{ include "pagefs.pageservers" . }}
            - -o{{ include "pagefs.tlsOptions" . }}
            - -ometrics=*:9455,local=/var/lib/pagefs/volumes,cache_dir=/var/lib/pagefs/cache
            {{- if $store.caSecret }}
            - -ostore_ca=/etc/pagefs/store-ca/ca.crt
            {{- end }}
            {{- if $store.encryptionSecret }}
            - -ostore_key_file=/etc/pagefs/encryption/key
            {{- end }}
            {{- range $values.options }}
            - {{ print "-o" . | quote }}
            {{- end }}
            {{- range $values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - {name: POD_ADDRESS, value: "$(POD_NAME).{{ .Release.Namespace }}.svc:5455"}
            - {name: PAGEFS_CACHE_KEEP_FREE, value: "20"}
            {{- if .Values.zoneLabel }}
            {{- include "pagefs.zoneEnv" . | nindent 12 }}
            {{- end }}
            {{- with $store.endpoint }}
            {{- $variables := dict "s3" "AWS_ENDPOINT_URL_S3" "az" "AZURE_STORAGE_SERVICE_ENDPOINT" "gs" "STORAGE_EMULATOR_HOST" }}
            - {name: {{ get $variables $scheme }}, value: {{ quote . }}}
            {{- end }}
            {{- with $store.account }}
            - {name: AZURE_STORAGE_ACCOUNT, value: {{ quote . }}}
            {{- end }}
            {{- if $store.credentialsSecret }}
            - {name: GOOGLE_APPLICATION_CREDENTIALS, value: /etc/pagefs/google/credentials.json}
            {{- end }}
            {{- with $store.region }}
            - {name: AWS_REGION, value: {{ quote . }}}
            {{- end }}
            # For `pagefs` in the hooks below, and by kubectl exec.
            - {name: HOME, value: /var/lib/pagefs}
            - {name: PAGEFS_VOLUME, value: "pagefs://localhost:5455"}
            {{- include "pagefs.tlsEnv" . | nindent 12 }}
            {{- with $values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $keys }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: pagefs, containerPort: 5455}
            - {name: metrics, containerPort: 9455}
          {{- if gt (int $values.replicas) 1 }}
          # If this fails, the others take its volumes when it has ended.
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, 'exec timeout 60 pagefs cluster drain "$POD_ADDRESS"']
          {{- end }}
          # A drained pageserver stays so across restarts. Unlike a hook, a probe is tried again.
          startupProbe:
            exec:
              command: [sh, -c, 'exec timeout 60 pagefs cluster undrain "$POD_ADDRESS"']
            periodSeconds: 2
            timeoutSeconds: 70
            failureThreshold: 300
          # A problem of one volume must hold up neither an upgrade nor a drain.
          readinessProbe:
            httpGet: {path: '/health?of=process', port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe: {{- include "pagefs.liveness" . | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/pagefs}
            - {name: tmp, mountPath: /tmp}
            - {{ include "pagefs.tlsMount" . }}
            {{- if $store.credentialsSecret }}
            - {name: google, mountPath: /etc/pagefs/google, readOnly: true}
            {{- end }}
            {{- if $store.caSecret }}
            - {name: store-ca, mountPath: /etc/pagefs/store-ca, readOnly: true}
            {{- end }}
            {{- if $store.encryptionSecret }}
            - {name: encryption, mountPath: /etc/pagefs/encryption, readOnly: true}
            {{- end }}
      volumes:
        - name: data
          {{- if $values.storage.size }}
          ephemeral:
            volumeClaimTemplate:
              spec: {{- include "pagefs.claim" $values.storage | nindent 16 }}
          {{- else }}
          emptyDir: {}
          {{- end }}
        - {name: tmp, emptyDir: {}}
        - {{- include "pagefs.tlsVolume" $it | nindent 10 }}
        {{- with $store.credentialsSecret }}
        - name: google
          secret:
            secretName: {{ quote . }}
            items: [{key: credentials.json, path: credentials.json}]
        {{- end }}
        {{- with $store.caSecret }}
        - name: store-ca
          secret:
            secretName: {{ quote . }}
            items: [{key: ca.crt, path: ca.crt}]
        {{- end }}
        {{- with $store.encryptionSecret }}
        - name: encryption
          secret:
            secretName: {{ quote . }}
            items: [{key: key, path: key}]
            defaultMode: 256  # 0400
        {{- end }}
{{- include "pagefs.servers" (append $it 5455) }}
