{{- /* Mistakes that values.schema.json can't explain. This makes no object. */ -}}
{{- $store := .Values.store -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]*$" .Release.Name) }}
{{- fail "Services are named after the release: its name must begin with a letter, and have no dots" }}
{{- end }}
{{- if not $store.bucket }}
{{- fail "where shall the volumes be kept? Add --set store.bucket=NAME" }}
{{- end }}
{{- if ne (empty $store.accessKey) (empty $store.secretKey) }}
{{- fail "give both store.accessKey and store.secretKey" }}
{{- end }}
{{- if and $store.accessKey (ne (default "s3" $store.scheme) "s3") }}
{{- fail "store.accessKey is for S3: give store.existingSecret or store.credentialsSecret" }}
{{- end }}
{{- if and (eq (default "s3" $store.scheme) "az") (not (or $store.account $store.existingSecret)) }}
{{- fail "which storage account has the container? Add --set store.account=NAME" }}
{{- end }}
{{- if and $store.accessKey $store.existingSecret }}
{{- fail "give either store.accessKey and store.secretKey, or store.existingSecret" }}
{{- end }}

{{- $class := .Values.storageClass -}}
{{- $disks := dict "safekeeper" true "pageserver" .Values.pageserver.storage.size "gateway" .Values.gateway.enabled -}}
{{- range $part, $claims := $disks }}
{{- if and $claims (not (get $.Values $part).storage.size) }}
{{- fail (printf "%s.storage.size can't be empty" $part) }}
{{- end }}
{{- $name := (get $.Values $part).storage.className -}}
{{- if and $claims $class.create (or (eq $name $class.name) (and $class.default (not $name))) }}
{{- fail (printf "pagefs can't keep its own disks: set %s.storage.className to a class other than %s" $part $class.name) }}
{{- end }}
{{- end }}
