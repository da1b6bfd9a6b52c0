{{/* Most of these take a list: the root context, and the name of a part. */}}

{{/* --- names ------------------------------------------------------------------------------- */}}

{{/* Short enough for the labels that Kubernetes derives from a StatefulSet's name. */}}
{{- define "pagefs.name" -}}
{{- $release := (first .).Release.Name -}}
{{- $base := ternary $release (print $release "-pagefs") (contains "pagefs" $release) -}}
{{ $base | trunc 30 | trimSuffix "-" }}-{{ index . 1 }}
{{- end }}

{{- define "pagefs.selector" -}}
app.kubernetes.io/name: pagefs
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{- define "pagefs.labels" -}}
{{ include "pagefs.selector" . }}
app.kubernetes.io/version: {{ (first .).Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ (first .).Release.Service }}
{{- end }}

{{- define "pagefs.metadata" -}}
name: {{ include "pagefs.name" . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "pagefs.labels" . | nindent 2 }}
{{- end }}

{{/* The pods of safekeepers or pageservers, between blanks. A safekeeper's number is its id. */}}
{{- define "pagefs.pods" -}}
{{- $part := index . 1 -}}
{{- $pods := list -}}
{{- range until (int (get (first .).Values $part).replicas) -}}
{{- $number := add . (ternary 1 0 (eq $part "safekeeper")) -}}
{{- $pods = append $pods (print (include "pagefs.name" $) "-" $number) -}}
{{- end -}}
{{ join " " $pods }}
{{- end }}

{{/* Their hosts, between commas. Volumes remember those of their safekeepers. */}}
{{- define "pagefs.hosts" -}}
{{- $hosts := list -}}
{{- range splitList " " (include "pagefs.pods" .) -}}
{{- $hosts = append $hosts (printf "%s.%s.svc" . (first $).Release.Namespace) -}}
{{- end -}}
{{ join "," $hosts }}
{{- end }}

{{- define "pagefs.safekeepers" -}}
{{ include "pagefs.hosts" (list . "safekeeper") | replace "," ":5454+" }}:5454
{{- end }}

{{- define "pagefs.pageservers" -}}
{{ include "pagefs.hosts" (list . "pageserver") | replace "," ":5455+" }}:5455
{{- end }}

{{- define "pagefs.gatewayHosts" -}}
{{- $own := printf "%s.%s.svc" (include "pagefs.name" (list . "gateway")) .Release.Namespace -}}
{{ append (default list .Values.gateway.hosts) $own | join "," }}
{{- end }}

{{/* A value that may be a whole number. From a file, Helm would print a long one as 2.0e+07. */}}
{{- define "pagefs.text" -}}
{{ ternary (int64 .) . (kindIs "float64" .) }}
{{- end }}

{{/* Not empty if a setting is true, or is auto and the cluster has this API. */}}
{{- define "pagefs.wanted" -}}
{{- $setting := toString (index . 1) -}}
{{- if or (eq $setting "true") (and (eq $setting "auto") ((first .).Capabilities.APIVersions.Has (index . 2))) -}}
yes
{{- end -}}
{{- end }}

{{- define "pagefs.snapshots" -}}
{{ include "pagefs.wanted" (list . .Values.snapshots.enabled "snapshot.storage.k8s.io/v1/VolumeSnapshotClass") }}
{{- end }}

{{/* --- pods -------------------------------------------------------------------------------- */}}

{{/* A third element has further annotations. */}}
{{- define "pagefs.podMetadata" -}}
{{- $values := (first .).Values -}}
{{- $annotations := merge (dict "kubectl.kubernetes.io/default-container" (index . 1)) (ternary (last .) dict (eq (len .) 3)) (default dict $values.podAnnotations) -}}
labels: {{- merge (include "pagefs.labels" . | fromYaml) (default dict $values.podLabels) | toYaml | nindent 2 }}
annotations: {{- toYaml $annotations | nindent 2 }}
{{- end }}

{{/* What all pods have, with the placement of the given part. */}}
{{- define "pagefs.pod" -}}
{{- $values := (first .).Values -}}
{{- $part := get $values (index . 1) -}}
enableServiceLinks: false
nodeSelector: {{- merge (dict "kubernetes.io/os" "linux") (default dict $part.nodeSelector) | toYaml | nindent 2 }}
{{- with $part.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- $isStorage := and (not (empty (default dict $values.priorityClass).create)) (has (index . 1) (list "safekeeper" "pageserver")) }}
{{- with $part.priorityClassName | default (ternary (include "pagefs.name" (list (first .) "storage")) "" $isStorage) }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with $values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* What all containers of pagefs have. */}}
{{- define "pagefs.container" -}}
{{- $root := first . -}}
{{- $image := $root.Values.image -}}
name: {{ index . 1 }}
image: {{ printf "%s:%s" $image.repository (include "pagefs.text" (default $root.Chart.AppVersion $image.tag)) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
resources: {{- toYaml (get $root.Values (index . 1)).resources | nindent 2 }}
{{- end }}

{{- define "pagefs.plainUser" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "pagefs.noPrivileges" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{/* The variable is empty if the pod lacks the label, and then it has no zone. */}}
{{- define "pagefs.zoneEnv" -}}
- name: PAGEFS_ZONE
  valueFrom:
    fieldRef: {fieldPath: {{ printf "metadata.labels['%s']" .Values.zoneLabel | quote }}}
{{- end }}

{{/* A third element is safekeeper.spread. */}}
{{- define "pagefs.spread" -}}
{{- $how := ternary (last .) "preferred" (eq (len .) 3) -}}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (eq $how "zones") }}
    labelSelector:
      matchLabels: {{- include "pagefs.selector" . | nindent 8 }}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
      - weight: 100
        podAffinityTerm:
          topologyKey: {{ . }}
          labelSelector:
            matchLabels: {{- include "pagefs.selector" $ | nindent 14 }}
      {{- end }}
    {{- if ne $how "preferred" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "pagefs.selector" . | nindent 12 }}
    {{- end }}
{{- end }}

{{/* It fails only if the process hangs. A restart mends nothing else that /health reports. */}}
{{- define "pagefs.liveness" -}}
httpGet: {path: /metrics, port: metrics}
periodSeconds: 30
timeoutSeconds: 20
failureThreshold: 6
{{- end }}

{{/* The spec of a claim, from the values below `storage`. */}}
{{- define "pagefs.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ quote .size }}
{{- end }}

{{/* --- certificates ------------------------------------------------------------------------ */}}

{{/* The whole Secret is mounted, so that a renewed one appears. fsGroup adds the group's access. */}}
{{- define "pagefs.tlsVolume" -}}
name: tls
secret:
  secretName: {{ include "pagefs.name" . }}-tls
  defaultMode: 256  # 0400
{{- end }}

{{- define "pagefs.tlsMount" -}}
{name: tls, mountPath: /etc/pagefs/tls, readOnly: true}
{{- end }}

{{- define "pagefs.tlsOptions" -}}
ca=/etc/pagefs/tls/ca.crt,cert=/etc/pagefs/tls/tls.crt,key=/etc/pagefs/tls/tls.key
{{- end }}

{{- define "pagefs.tlsEnv" -}}
- {name: PAGEFS_CA, value: /etc/pagefs/tls/ca.crt}
- {name: PAGEFS_CERT, value: /etc/pagefs/tls/tls.crt}
- {name: PAGEFS_KEY, value: /etc/pagefs/tls/tls.key}
{{- end }}

{{/* --- whole objects ----------------------------------------------------------------------- */}}

{{/*
The Services and the disruption budget of safekeepers or pageservers; the third element is the port.

Each pod has a Service of its own, so its address stays when the pod is replaced. By the names of a
headless Service, a new pod would be ready while caches of DNS still keep its clients away. A pod
must also be reachable before it is ready: it gets ready by catching up.
*/}}
{{- define "pagefs.servers" -}}
{{- $root := first . -}}
{{- range splitList " " (include "pagefs.pods" .) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ . }}
  namespace: {{ $root.Release.Namespace | quote }}
  labels: {{- include "pagefs.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "pagefs.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ . }}
  ports:
    - {name: pagefs, port: {{ last $ }}}
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "pagefs.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "pagefs.selector" . | nindent 6 }}
{{- end }}

{{/* A binding of the part's account to its role; the third element is Role or ClusterRole. */}}
{{- define "pagefs.binding" -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ last . }}Binding
metadata:
  name: {{ include "pagefs.name" . }}
  {{- if eq (last .) "Role" }}
  namespace: {{ (first .).Release.Namespace | quote }}
  {{- end }}
  labels: {{- include "pagefs.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ last . }}
  name: {{ include "pagefs.name" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "pagefs.name" . }}
    namespace: {{ (first .).Release.Namespace | quote }}
{{- end }}
