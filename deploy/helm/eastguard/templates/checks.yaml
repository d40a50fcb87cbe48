{{- /* The rules that involve several values. values.schema.json has the others. */}}
{{- $name := include "eastguard.name" . }}
{{- $values := .Values }}

{{- if or (gt (len $name) 50) (not (regexMatch "^[a-z][a-z0-9-]*$" $name)) }}
{{- fail (printf "the name %s must start with a letter, have no dots and have at most 50 characters: choose another release name" $name) }}
{{- end }}

{{- /* These rules read the cluster. Under helm template, lookup finds nothing. */}}
{{- $namespace := .Release.Namespace }}
{{- $image := include "eastguard.image" . }}
{{- $down := "" }}
{{- $unready := list }}
{{- range $number := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" $namespace $name) | int | until }}
{{- $podName := printf "%s-%d" $name $number }}
{{- $pod := lookup "v1" "Pod" $namespace $podName }}
{{- if ge $number (int $values.replicas) }}
{{- $isSafe := or (has $podName $values.skipDecommission) (lookup "v1" "PersistentVolumeClaim" $namespace (print "data-" $podName) | dig "spec" "volumeName" "" | empty) }}
{{- range dig "status" "containerStatuses" list $pod }}
{{- $codes := list (dig "state" "terminated" "exitCode" 0 . | int) (dig "lastState" "terminated" "exitCode" 0 . | int) }}
{{- if and (eq .name "broker") (has 6 $codes) }}{{ $isSafe = true }}{{ end }}
{{- end }}
{{- if not $isSafe }}
{{- fail (printf "replicas: %v would remove %s, whose broker has not exited with code 6: decommission it, or name it in skipDecommission" $values.replicas $podName) }}
{{- end }}
{{- else }}
{{- $isReady := false }}
{{- range dig "status" "conditions" list $pod }}{{ if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end }}{{ end }}
{{- range dig "status" "containerStatuses" list $pod }}
{{- if and (eq .name "broker") (hasKey .state "running") (not $isReady) (ge $number (int $values.update.partition)) }}{{ $unready = append $unready $podName }}{{ end }}
{{- end }}
{{- /* A rolling update starts at the highest number, and does not look at the pods below. */}}
{{- if not $isReady }}{{ $down = $podName }}
{{- else if and $down (eq $values.update.strategy "RollingUpdate") (ge $number (int $values.update.partition)) }}
{{- range $pod.spec.containers }}
{{- if and (eq .name "broker") (ne .image $image) }}
{{- fail (printf "the update would stop %s while %s is not ready: set update.partition to %v until it is" $podName $down $values.replicas) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- /* From 1.37, an update stops all pods that are not ready at once, although their brokers may be serving. */}}
{{- if and (gt (len $unready) 1) (eq $values.update.strategy "RollingUpdate") (not (include "eastguard.isDown" .)) (semverCompare ">=1.37.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail (printf "an update would stop %s together, because they run but are not ready: set update.partition to %v until they are" (join " and " $unready) $values.replicas) }}
{{- end }}

{{- range until (int $values.replicas) }}
{{- if has (printf "%s-%d" $name .) $values.skipDecommission }}
{{- fail (printf "%s-%d is to run: remove it from skipDecommission" $name .) }}
{{- end }}
{{- end }}

{{- if and $values.update.partition (ne $values.update.strategy "RollingUpdate") }}
{{- fail "update.partition needs the strategy RollingUpdate" }}
{{- end }}

{{- $drainMs := 0.0 }}
{{- $units := dict "s" 1e3 "m" 6e4 "h" 36e5 "d" 864e5 "w" 6048e5 }}
{{- range regexFindAll "[0-9.]+ *[a-z]*" (get (include "eastguard.config" . | fromJson) "drain_timeout_ms" | lower | replace "_" "") -1 }}
{{- $unit := regexReplaceAll "ms.*|milli.*" . "" | regexFind "[a-z]" }}
{{- $drainMs = addf $drainMs (mulf (regexFind "[0-9.]+" .) (get $units $unit | default 1)) }}
{{- end }}
{{- $stopSeconds := divf $drainMs 500 | addf 5 | ceil | int }}
{{- if gt $stopSeconds (int $values.terminationGracePeriodSeconds) }}
{{- fail (printf "with this drain_timeout_ms, terminationGracePeriodSeconds must be at least %d" $stopSeconds) }}
{{- end }}

{{- if and $values.tls.clientCASecretName (not $values.tls.secretName) }}
{{- fail "tls.clientCASecretName needs tls.secretName" }}
{{- end }}

{{- if and $values.tls.secretName (not $values.tls.http) (has (toString $values.config.http_api | lower) (list "true" "on" "yes")) }}
{{- fail "with tls.http: false, http_api would carry passwords in plain text" }}
{{- end }}

{{- $names := list "native/default" "kafka/default" }}
{{- $ports := list "2924" }}
{{- range list 2921 2922 2923 9092 }}{{ $ports = concat $ports (include "eastguard.corePorts" (list $values .) | fromJsonArray) }}{{ end }}
{{- if ne (len $ports) (len (uniq $ports)) }}
{{- fail "with this config.core_port_step, the ports of two cores clash" }}
{{- end }}
{{- if and $values.storage.wal.enabled (hasSuffix "Gi" $values.storage.wal.size) (not (or $values.config.wal_file_bytes $values.config.wal_files_max)) }}
{{- $neededGi := mulf (int $values.config.cores) 1.2 | ceil }}
{{- if gt $neededGi (trimSuffix "Gi" $values.storage.wal.size | float64) }}
{{- fail (printf "with this config.cores, storage.wal.size must be at least %vGi" $neededGi) }}
{{- end }}
{{- end }}
{{- $isAuto := eq (toString $values.config.cores) "auto" }}
{{- if and $isAuto $values.networkPolicy.enabled }}
{{- fail "the NetworkPolicy lists the ports of every core: set config.cores to a number" }}
{{- end }}
{{- $isEncrypted := $values.tls.secretName }}
{{- range $values.listeners }}
{{- $id := print .protocol "/" .name }}
{{- $own := include "eastguard.corePorts" (list $values .port) | fromJsonArray }}
{{- $ports = concat $ports $own }}
{{- if or (has $id $names) (ne (len $ports) (len (uniq $ports))) }}
{{- fail (printf "listener %s: its name or port is already in use" .name) }}
{{- end }}
{{- $names = append $names $id }}
{{- if and .external $isAuto }}
{{- fail (printf "the Services of listener %s list the ports of every core: set config.cores to a number" .name) }}
{{- end }}
{{- $login := .login | default list }}
{{- if dig "tls" true . }}
{{- $isEncrypted = true }}
{{- if not (or .tlsSecretName $values.tls.secretName) }}
{{- fail (printf "listener %s has no certificate: set its tlsSecretName or tls.secretName, or accept plain text with tls: false" .name) }}
{{- end }}
{{- if and (or .clientAuth (has "certificate" $login)) (not (or .clientCASecretName $values.tls.clientCASecretName)) }}
{{- fail (printf "listener %s needs clientCASecretName to verify client certificates" .name) }}
{{- end }}
{{- else if or .tlsSecretName .clientCASecretName .clientAuth (without $login "SCRAM-SHA-256" "SCRAM-SHA-512") }}
{{- fail (printf "listener %s has tls: false, but its settings or login methods need TLS" .name) }}
{{- end }}
{{- if and .external (eq $values.external.type "NodePort") }}
{{- if or (lt (int .port) 30000) (gt (last $own | int) 32767) }}
{{- fail (printf "listener %s: a node port lies between 30000 and 32767" .name) }}
{{- end }}
{{- else if and .external (not $values.external.domain) }}
{{- fail (printf "listener %s needs external.domain" .name) }}
{{- end }}
{{- end }}

{{- if and $values.external.sourceRanges (ne $values.external.type "LoadBalancer") }}
{{- fail "external.sourceRanges restricts only the type LoadBalancer" }}
{{- end }}

{{- if and $values.external.brokerAnnotations (eq $values.external.type "NodePort") }}
{{- fail "external.brokerAnnotations needs a Service per broker, which NodePort lacks" }}
{{- end }}

{{- with $values.oidc }}
{{- if and (or .issuer .audience .caSecretName .kubernetes) (not (and .issuer .audience)) }}
{{- fail "oidc needs both issuer and audience" }}
{{- end }}
{{- if and (or .issuer $values.config.oidc_issuers) (not $isEncrypted) }}
{{- fail "oidc needs TLS: set tls.secretName, or add a listener with a certificate" }}
{{- end }}
{{- if and .kubernetes (or .caSecretName $values.config.oidc_jwks_url $values.config.oidc_jwks_file) }}
{{- fail "oidc.kubernetes replaces oidc.caSecretName, oidc_jwks_url and oidc_jwks_file" }}
{{- end }}
{{- end }}

{{- if and (or $values.objectStore.secretName $values.objectStore.caSecretName) (not $values.objectStore.url) }}
{{- fail "a Secret in objectStore needs objectStore.url" }}
{{- end }}

{{- if and $values.serviceAccount.name $values.serviceAccount.annotations }}
{{- fail "serviceAccount.annotations do not apply to the existing account in serviceAccount.name" }}
{{- end }}

{{- if and $values.networkPolicy.enabled $values.monitoring.enabled (not $values.networkPolicy.http) }}
{{- fail "the NetworkPolicy would shut out Prometheus: add it to networkPolicy.http" }}
{{- end }}
