{{- if .Values.certificates.create }}
{{- $it := list . "certificates" -}}
{{- $authority := include "pagefs.name" (list . "ca") -}}
{{- /* For each part: its role for all volumes, and its hosts. */ -}}
{{- $wishes := dict
    "safekeeper" (print "safekeeper," (include "pagefs.hosts" (list . "safekeeper")))
    "pageserver" (print "owner,localhost," (include "pagefs.hosts" (list . "pageserver")))
    "controller" "owner"
    "node" "writer"
    "mounts" "compute" -}}
{{- if .Values.gateway.enabled }}
{{- $_ := set $wishes "gateway" (print "compute,localhost,127.0.0.1," (include "pagefs.gatewayHosts" .)) }}
{{- end -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
rules:
  # Kubernetes can't limit this verb to names.
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, update]
    resourceNames:
      - {{ $authority }}
      {{- range $part, $_ := $wishes }}
      - {{ include "pagefs.name" (list $ $part) }}-tls
      {{- end }}
---
{{ include "pagefs.binding" (append $it "Role") }}
---
# It makes the Secrets for which the other pods wait, and renews them. They aren't part of the
# release, so neither an upgrade nor an uninstallation touches them.
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
spec:
  replicas: 1
  strategy: {type: Recreate}  # two versions may want different hosts
  selector:
    matchLabels: {{- include "pagefs.selector" $it | nindent 6 }}
  template:
    metadata: {{- include "pagefs.podMetadata" $it | nindent 6 }}
    spec:
      {{- include "pagefs.pod" $it | nindent 6 }}
      serviceAccountName: {{ include "pagefs.name" $it }}
      securityContext: {{- include "pagefs.plainUser" . | nindent 8 }}
      containers:
        - {{- include "pagefs.container" $it | nindent 10 }}
          securityContext: {{- include "pagefs.noPrivileges" . | nindent 12 }}
          command: [pagefs-csi]
          args:
            - --role=certificates
            - --state-dir=/run/pagefs
            - --metrics=*:9809
            - --authority={{ .Release.Namespace }}/{{ $authority }}
            {{- range $part, $wish := $wishes }}
            - {{ printf "--issue=%s-tls=%s" (include "pagefs.name" (list $ $part)) $wish | quote }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 9809}
          readinessProbe:
            httpGet: {path: /health, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe: {{- include "pagefs.liveness" . | nindent 12 }}
          volumeMounts:
            - {name: state, mountPath: /run/pagefs}
      volumes:
        - {name: state, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
{{- end }}
