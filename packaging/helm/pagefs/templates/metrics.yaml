{{- $it := list . "pods" -}}
{{- $values := .Values.metrics -}}
{{- $labels := merge (include "pagefs.labels" $it | fromYaml) (default dict $values.labels) -}}
# All pods, for Prometheus and as the Service that a StatefulSet must name.
apiVersion: v1
kind: Service
metadata: {{- include "pagefs.metadata" $it | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: pagefs
    app.kubernetes.io/instance: {{ quote .Release.Name }}
  ports:
    - {name: metrics, port: 9809, targetPort: metrics}
{{- if include "pagefs.wanted" (list . $values.serviceMonitor "monitoring.coreos.com/v1/ServiceMonitor") }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "pagefs.name" $it }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "pagefs.selector" $it | nindent 6 }}
  endpoints:
    - port: metrics
      interval: {{ $values.interval }}
      # The alerts and the dashboard expect jobs that begin with pagefs, and name the instance.
      relabelings:
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component]
          targetLabel: job
          replacement: pagefs-$1
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
{{- if include "pagefs.wanted" (list . $values.alerts "monitoring.coreos.com/v1/PrometheusRule") }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "pagefs.name" (list . "alerts") }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  groups:
    {{- range $_, $file := .Files.Glob "files/*alerts.yml" }}
    {{- (toString $file | fromYaml).groups | toYaml | nindent 4 }}
    {{- end }}
{{- end }}
