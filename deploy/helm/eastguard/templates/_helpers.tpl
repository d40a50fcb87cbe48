{{- define "eastguard.name" -}}
{{ .Release.Name }}{{ if not (contains "eastguard" .Release.Name) }}-eastguard{{ end }}
{{- end }}

{{/* Also the selector, which is immutable. Its value therefore tells releases apart. */}}
{{- define "eastguard.label" -}}
app.kubernetes.io/name: {{ include "eastguard.name" . }}
{{- end }}

{{/* The alert rules and the dashboard take each Prometheus job for one cluster. */}}
{{- define "eastguard.job" -}}
eastguard/{{ .Release.Namespace }}/{{ include "eastguard.name" . }}
{{- end }}

{{/* Empty for the namespace's default account, which may hold image pull secrets. */}}
{{- define "eastguard.serviceAccount" -}}
{{- if .Values.serviceAccount.name }}{{ .Values.serviceAccount.name }}
{{- else if or .Values.zones.enabled .Values.serviceAccount.annotations }}{{ include "eastguard.name" . }}
{{- end }}
{{- end }}

{{- define "eastguard.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag }}
{{- end }}

{{/* Empty unless the StatefulSet exists and has no ready pod. Under helm template, lookup finds nothing. */}}
{{- define "eastguard.isDown" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "eastguard.name" .) }}
{{- if not (dig "status" "readyReplicas" 0 .) }}true{{ end }}
{{- end }}
{{- end }}

{{/*
The generation of the StatefulSet whose replicas the guard lets this revision lower, because checks.yaml
has examined its pods. A rollback to this revision meets a later generation. Under helm template, lookup
finds nothing, so skipDecommission permits any.
*/}}
{{- define "eastguard.shrinkPermit" -}}
{{- if .Values.update.guard }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "eastguard.name" .) }}
{{- if lt (int $.Values.replicas) (int .spec.replicas) }}{{ int .metadata.generation }}{{ end }}
{{- else }}
{{- if .Values.skipDecommission }}any{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "eastguard.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $field, $value := pick .Values "priorityClassName" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "eastguard.container" -}}
image: {{ include "eastguard.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "eastguard.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: { storage: {{ .size }} }
{{- end }}

{{/* The Secrets that are mounted below /etc/eastguard-tls, as a JSON map from directory to name. */}}
{{- define "eastguard.certificates" -}}
{{- $all := dict "broker" .Values.tls.secretName "clients" .Values.tls.clientCASecretName "issuer" .Values.oidc.caSecretName "store" .Values.objectStore.caSecretName }}
{{- range .Values.listeners }}
{{- $_ := set $all (print "listener-" .port) .tlsSecretName }}
{{- $_ := set $all (print "clients-" .port) .clientCASecretName }}
{{- end }}
{{- range $directory, $secret := $all }}{{ if not $secret }}{{ $_ := unset $all $directory }}{{ end }}{{ end }}
{{- toJson $all }}
{{- end }}

{{/* The value of EASTGUARD_LISTENERS. Kubernetes expands the variables in it. */}}
{{- define "eastguard.listeners" -}}
{{- $host := print "$(POD)." .Values.external.domain }}
{{- if eq .Values.external.type "NodePort" }}
{{- $host = empty .Values.external.domain | ternary "$(NODE_IP)" (print "$(NODE)." .Values.external.domain) }}
{{- end }}
{{- $all := list }}
{{- range .Values.listeners }}
{{- $one := pick . "name" "protocol" "port" "login" }}
{{- $_ := set $one "tls" (dig "tls" true . | ternary "on" "off") }}
{{- if .external }}{{ $_ := set $one "advertise_host" $host }}{{ end }}
{{- if .tlsSecretName }}
{{- $_ := set $one "tls_cert_file" (printf "/etc/eastguard-tls/listener-%v/tls.crt" .port) }}
{{- $_ := set $one "tls_key_file" (printf "/etc/eastguard-tls/listener-%v/tls.key" .port) }}
{{- end }}
{{- if .clientCASecretName }}
{{- $_ := set $one "tls_ca_file" (printf "/etc/eastguard-tls/clients-%v/ca.crt" .port) }}
{{- end }}
{{- if .clientAuth }}{{ $_ := set $one "tls_client_auth" .clientAuth }}{{ end }}
{{- $all = append $all $one }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* The broker's configuration keys that follow from the values, as a JSON map. */}}
{{- define "eastguard.config" -}}
{{- $keys := dict }}
{{- range $key, $value := .Values.config }}
{{- /* Helm reads on and off as booleans, and prints large numbers with an exponent. */}}
{{- if kindIs "bool" $value }}{{ $value = ternary "on" "off" $value }}
{{- else if and (kindIs "slice" $value) (ne $key "oidc_issuers") }}{{ $value = join "," $value }}
{{- else if not (kindIs "string" $value) }}{{ $value = toJson $value }}
{{- end }}
{{- $_ := set $keys $key $value }}
{{- end }}
{{- $_ := set $keys "upgrade_finalization" .Values.update.finalization }}
{{- if .Values.storage.wal.enabled }}{{ $_ := set $keys "wal_dir" "/var/lib/eastguard-wal" }}{{ end }}
{{- if .Values.tls.secretName }}
{{- $_ := set $keys "tls_cert_file" "/etc/eastguard-tls/broker/tls.crt" }}
{{- $_ := set $keys "tls_key_file" "/etc/eastguard-tls/broker/tls.key" }}
{{- if not .Values.tls.http }}{{ $_ := set $keys "http_tls" "off" }}{{ end }}
{{- end }}
{{- if .Values.tls.clientCASecretName }}{{ $_ := set $keys "tls_ca_file" "/etc/eastguard-tls/clients/ca.crt" }}{{ end }}
{{- if .Values.listeners }}{{ $_ := set $keys "listeners" (include "eastguard.listeners" .) }}{{ end }}
{{- with .Values.objectStore.url }}{{ $_ := set $keys "object_store_url" . }}{{ end }}
{{- if .Values.objectStore.caSecretName }}{{ $_ := set $keys "object_store_ca_file" "/etc/eastguard-tls/store/ca.crt" }}{{ end }}
{{- with .Values.oidc }}
{{- if .issuer }}
{{- $_ := set $keys "oidc_issuer" .issuer }}
{{- $_ := set $keys "oidc_audience" (join "," .audience) }}
{{- end }}
{{- if .caSecretName }}{{ $_ := set $keys "oidc_ca_file" "/etc/eastguard-tls/issuer/ca.crt" }}{{ end }}
{{- if .kubernetes }}
{{- $_ := set $keys "oidc_jwks_url" "https://kubernetes.default.svc/openid/v1/jwks" }}
{{- $_ := set $keys "oidc_ca_file" "/run/eastguard-api/ca.crt" }}
{{- $_ := set $keys "oidc_token_file" "/run/eastguard-api/token" }}
{{- end }}
{{- end }}
{{- toJson $keys }}
{{- end }}

{{/* Takes the values and a port. The ports that it becomes on all cores, as a JSON list. */}}
{{- define "eastguard.corePorts" -}}
{{- $config := (first .).config }}
{{- $port := last . | int }}
{{- $ports := list }}
{{- range $config.cores | int | max 1 | int | until }}
{{- $ports = append $ports (mul . ($config.core_port_step | default 10) | add $port | toString) }}
{{- end }}
{{- toJson $ports }}
{{- end }}
