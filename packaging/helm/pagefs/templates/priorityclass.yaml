{{- $it := list . "storage" -}}
{{- if (default dict .Values.priorityClass).create }}
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: {{ include "pagefs.name" $it }}
  labels: {{- include "pagefs.labels" $it | nindent 4 }}
value: 1000000000  # the highest that isn't reserved for the system
description: The safekeepers and pageservers of pagefs, on which other pods' volumes depend.
{{- end }}
