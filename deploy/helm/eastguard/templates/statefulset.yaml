{{- $name := include "eastguard.name" . }}
{{- $label := include "eastguard.label" . }}
{{- $zones := .Values.zones }}
{{- $certificates := include "eastguard.certificates" . | fromJson }}
{{- $scheme := and .Values.tls.http .Values.tls.secretName | empty | ternary "HTTP" "HTTPS" }}
{{- $seeds := list }}
{{- range until (int .Values.replicas) }}
{{- $seeds = append $seeds (printf "%s-%d.%s-brokers:2922" $name . $name) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-seeds
  labels: { {{ $label }} }
data:
  # Every broker. The list is outside the pod template, so that scaling restarts none.
  seeds: {{ join "," $seeds }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: { {{ $label }} }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { {{ $label }} }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: { {{ $label }} }
  {{- with include "eastguard.shrinkPermit" . }}
  annotations: { eastguard/may-shrink-generation: {{ quote . }} }
  {{- end }}
spec:
  serviceName: {{ $name }}-brokers
  replicas: {{ .Values.replicas }}
  # No broker becomes ready alone, so an ordered start would never finish.
  podManagementPolicy: Parallel
  {{- with .Values.update.strategy }}
  updateStrategy:
    type: {{ . }}
    {{- if eq . "RollingUpdate" }}
    rollingUpdate: { partition: {{ $.Values.update.partition }} }
    {{- end }}
  {{- end }}
  selector:
    matchLabels: { {{ $label }} }
  template:
    metadata:
      labels:
        {{ $label }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with include "eastguard.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- include "eastguard.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { {{ $label }} }
      topologySpreadConstraints:
        - topologyKey: {{ $zones.nodeLabel }}
          maxSkew: 1
          whenUnsatisfiable: {{ and $zones.enabled (eq $zones.spread "required") | ternary "DoNotSchedule" "ScheduleAnyway" }}
          # A zone that is down must not keep pods from restarting in the others.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { {{ $label }} }
      {{- if $zones.enabled }}
      initContainers:
        - name: zone
          {{- include "eastguard.container" . | nindent 10 }}
          command:
            - node
            - --eval
            - |
              {{- .Files.Get "files/read-zone.js" | trim | nindent 14 }}
          env:
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: ZONE_LABEL, value: {{ quote $zones.nodeLabel }} }
            - { name: TOKEN_FILE, value: /run/eastguard-api/token }
            - { name: NODE_EXTRA_CA_CERTS, value: /run/eastguard-api/ca.crt }
            - { name: CONFIG_FILE, value: /run/eastguard-zone/eastguard.yaml }
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: api, mountPath: /run/eastguard-api, readOnly: true }
            - { name: zone, mountPath: /run/eastguard-zone }
      {{- end }}
      containers:
        - name: broker
          {{- include "eastguard.container" . | nindent 10 }}
          {{- if $zones.enabled }}
          args: [server, --config, /run/eastguard-zone/eastguard.yaml]
          {{- end }}
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: DOMAIN
              value: {{ $name }}-brokers.$(NAMESPACE).svc
            - name: SEEDS
              valueFrom: { configMapKeyRef: { name: {{ $name }}-seeds, key: seeds } }
            {{- if eq .Values.external.type "NodePort" }}
            - name: NODE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - name: NODE_IP
              valueFrom: { fieldRef: { fieldPath: status.hostIP } }
            {{- end }}
            - name: EASTGUARD_HOST_LABEL
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: EASTGUARD_ADVERTISE_HOST, value: $(POD).$(DOMAIN) }
            - { name: EASTGUARD_JOIN_SEED_NODES, value: $(SEEDS) }
            - { name: EASTGUARD_KAFKA_PORT, value: "9092" }
            - { name: EASTGUARD_AUTH, value: required }
            - { name: EASTGUARD_ADMIN_PASSWORD_FILE, value: /etc/eastguard/admin-password }
            - { name: EASTGUARD_CLUSTER_KEY_FILE, value: /etc/eastguard/cluster-key }
            {{- range $key, $value := include "eastguard.config" . | fromJson }}
            - { name: EASTGUARD_{{ upper $key }}, value: {{ quote $value }} }
            {{- end }}
            {{- with .Values.objectStore.secretName }}
            - name: EASTGUARD_OBJECT_STORE_ACCESS_KEY_ID
              valueFrom: { secretKeyRef: { name: {{ quote . }}, key: access-key-id } }
            - name: EASTGUARD_OBJECT_STORE_SECRET_ACCESS_KEY
              valueFrom: { secretKeyRef: { name: {{ quote . }}, key: secret-access-key } }
            {{- end }}
            {{- if .Values.tls.secretName }}
            # For eg-cli in this container.
            - { name: EASTGUARD_SEEDS, value: "$(POD).$(DOMAIN):2921" }
            - { name: EASTGUARD_CLIENT_TLS_CA_FILE, value: /etc/eastguard-tls/broker/ca.crt }
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - { name: client, containerPort: 2921 }
            - { name: cluster, containerPort: 2922 }
            - { name: gossip, containerPort: 2922, protocol: UDP }
            - { name: data, containerPort: 2923 }
            - { name: http, containerPort: 2924 }
            - { name: kafka, containerPort: 9092 }
            {{- range .Values.listeners }}
            - { name: {{ .protocol }}-{{ .port }}, containerPort: {{ .port }} }
            {{- end }}
          # /healthz responds during recovery, so a long start needs no startup probe.
          livenessProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            timeoutSeconds: 5
            failureThreshold: 6
          # Updates and evictions wait until the previous broker has its votes and copies.
          readinessProbe:
            httpGet: { path: /readyz/caught-up, port: http, scheme: {{ $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/eastguard }
            - { name: secrets, mountPath: /etc/eastguard, readOnly: true }
            {{- if .Values.storage.wal.enabled }}
            - { name: wal, mountPath: /var/lib/eastguard-wal }
            {{- end }}
            {{- if $zones.enabled }}
            - { name: zone, mountPath: /run/eastguard-zone, readOnly: true }
            {{- end }}
            {{- if .Values.oidc.kubernetes }}
            - { name: api, mountPath: /run/eastguard-api, readOnly: true }
            {{- end }}
            {{- range $directory, $_ := $certificates }}
            - { name: tls-{{ $directory }}, mountPath: /etc/eastguard-tls/{{ $directory }}, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: secrets
          secret: { secretName: {{ .Values.secretName | default $name | quote }} }
        {{- if $zones.enabled }}
        - { name: zone, emptyDir: {} }
        {{- end }}
        {{- if or $zones.enabled .Values.oidc.kubernetes }}
        - name: api
          projected:
            sources:
              - serviceAccountToken: { path: token }
              - configMap: { name: kube-root-ca.crt }
        {{- end }}
        {{- range $directory, $secret := $certificates }}
        - name: tls-{{ $directory }}
          secret:
            secretName: {{ quote $secret }}
            {{- if not (regexMatch "^(broker$|listener-)" $directory) }}
            # The Secret of an authority may also hold its private key.
            items: [{ key: ca.crt, path: ca.crt }]
            {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec: {{- include "eastguard.claim" .Values.storage | nindent 8 }}
    {{- if .Values.storage.wal.enabled }}
    - metadata:
        name: wal
      spec: {{- include "eastguard.claim" .Values.storage.wal | nindent 8 }}
    {{- end }}
