# See docs/operate/kubernetes.md.

# One for a trial, otherwise three or more. Each broker needs a node of its own.
replicas: 3
# Pods that a lower replicas may remove although their brokers were not decommissioned.
skipDecommission: []

# No image is published: build deploy/Dockerfile, and push it to a registry that your nodes reach.
image:
  repository: eastguard
  tag: local
  pullPolicy: IfNotPresent
  pullSecrets: []

# An existing Secret with cluster-key and admin-password. Default: the StatefulSet's name.
secretName: ""

# Configuration keys of every broker, such as default_retention_ms: docs/reference/config.md.
# With IPv6 only, set host: "::". To use more than two CPUs per pod, set cores: docs/reference/cores.md.
config: {}

resources:
  requests: { cpu: "2", memory: 4Gi }
  limits: { memory: 4Gi }

# Kubernetes refuses to change these after the installation.
storage:
  size: 100Gi
  className: ""
  wal:
    enabled: false
    size: 4Gi
    className: ""

zones:
  # Gives each broker its node's zone as rack_label. Needs permission to create a ClusterRole.
  enabled: false
  nodeLabel: topology.kubernetes.io/zone
  # With preferred, a pod also starts where it makes the zones uneven.
  spread: required

tls:
  # A Secret with tls.crt, tls.key and ca.crt. Ports 2921, 2924 and 9092 then accept only TLS.
  secretName: ""
  # A Secret whose ca.crt signs the certificates with which clients may log in.
  clientCASecretName: ""
  # With false, port 2924 keeps plain HTTP for probes and scrapes.
  http: true

# Further client ports: docs/operate/kubernetes.md#listeners.
listeners: []

# The Services of the listeners that are marked as external.
external:
  # LoadBalancer, NodePort, or ClusterIP behind a gateway of your own.
  type: LoadBalancer
  # Brokers advertise <pod>.<domain>. With NodePort: <node>.<domain>, or else the node's address.
  domain: ""
  annotations: {}
  # Further annotations by pod name, such as each load balancer's fixed address.
  brokerAnnotations: {}
  # The networks that may connect to a load balancer. Default: all.
  sourceRanges: []

oidc:
  issuer: ""
  audience: []
  # A Secret whose ca.crt signs the issuer's certificate.
  caSecretName: ""
  # Fetches the keys from this cluster's API server, for service account tokens.
  kubernetes: false

objectStore:
  # s3://bucket/prefix. The other object_store_* keys belong in config.
  url: ""
  # A Secret with access-key-id and secret-access-key. Default: the service account's role.
  secretName: ""
  # A Secret whose ca.crt signs the certificate of the S3 server.
  caSecretName: ""

networkPolicy:
  enabled: false
  # The peers that may reach the client ports. Default: the pods of this namespace.
  clients:
    - podSelector: {}
  # The peers that may reach the HTTP port, such as Prometheus.
  http: []

monitoring:
  # A PodMonitor and a PrometheusRule, for the Prometheus Operator.
  enabled: false
  # The labels by which your Prometheus selects them.
  labels: {}
  # A ConfigMap for Grafana's dashboard sidecar. Turn it on in one release only.
  dashboard: false

update:
  # With manual, an upgrade can be rolled back until eg-cli finalize-upgrade.
  finalization: manual
  # With OnDelete, a pod changes only when you delete it. Empty leaves the strategy to kubectl.
  strategy: RollingUpdate
  # With RollingUpdate, pods with a lower number keep the previous revision.
  partition: 0
  # Refuses updates and rollbacks that would stop a broker while another is down, or remove one.
  # It needs Kubernetes 1.30, and the right to create a ValidatingAdmissionPolicy.
  guard: false
  # While no pod is ready, helm upgrade runs a Job that replaces the pods that cannot start.
  # That needs the right to create a Role.
  replaceStuckPods: true

serviceAccount:
  # An existing account. Default: a new one if zones or annotations need it.
  name: ""
  annotations: {}

# At least twice drain_timeout_ms, plus 5 s.
terminationGracePeriodSeconds: 60
# Set fsGroup to null where the platform assigns it.
podSecurityContext:
  runAsNonRoot: true
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
podLabels: {}
podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
