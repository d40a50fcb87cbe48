# Three brokers on three nodes. Set the image and create the Secret first: docs/reference/chart.md#without-helm.
# Over a running cluster, first set replicas and the seeds to match it, and check kubectl diff.
# Generated from deploy/helm/eastguard by `make chart`, digest 6089db848c1eb6f5.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: eastguard
  labels: { app.kubernetes.io/name: eastguard }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: eastguard }
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: eastguard-seeds
  labels: { app.kubernetes.io/name: eastguard }
data:
  # Every broker. The list is outside the pod template, so that scaling restarts none.
  seeds: eastguard-0.eastguard-brokers:2922,eastguard-1.eastguard-brokers:2922,eastguard-2.eastguard-brokers:2922
---
apiVersion: v1
kind: Service
metadata:
  name: eastguard-brokers
  labels: { app.kubernetes.io/name: eastguard }
spec:
  clusterIP: None
  # Brokers must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: eastguard }
  ports:
    - { name: cluster, port: 2922 }
    - { name: http, port: 2924 }
---
apiVersion: v1
kind: Service
metadata:
  name: eastguard
  labels: { app.kubernetes.io/name: eastguard }
spec:
  selector: { app.kubernetes.io/name: eastguard }
  ports:
    - { name: client, port: 2921 }
    - { name: kafka, port: 9092 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: eastguard
  labels: { app.kubernetes.io/name: eastguard }
spec:
  serviceName: eastguard-brokers
  replicas: 3
  # No broker becomes ready alone, so an ordered start would never finish.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: eastguard }
  template:
    metadata:
      labels:
        app.kubernetes.io/name: eastguard
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app.kubernetes.io/name: eastguard }
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          # A zone that is down must not keep pods from restarting in the others.
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app.kubernetes.io/name: eastguard }
      containers:
        - name: broker
          image: "eastguard:local"
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: DOMAIN
              value: eastguard-brokers.$(NAMESPACE).svc
            - name: SEEDS
              valueFrom: { configMapKeyRef: { name: eastguard-seeds, key: seeds } }
            - name: EASTGUARD_HOST_LABEL
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: EASTGUARD_ADVERTISE_HOST, value: $(POD).$(DOMAIN) }
            - { name: EASTGUARD_JOIN_SEED_NODES, value: $(SEEDS) }
            - { name: EASTGUARD_KAFKA_PORT, value: "9092" }
            - { name: EASTGUARD_AUTH, value: required }
            - { name: EASTGUARD_ADMIN_PASSWORD_FILE, value: /etc/eastguard/admin-password }
            - { name: EASTGUARD_CLUSTER_KEY_FILE, value: /etc/eastguard/cluster-key }
            - { name: EASTGUARD_UPGRADE_FINALIZATION, value: "manual" }
          ports:
            - { name: client, containerPort: 2921 }
            - { name: cluster, containerPort: 2922 }
            - { name: gossip, containerPort: 2922, protocol: UDP }
            - { name: data, containerPort: 2923 }
            - { name: http, containerPort: 2924 }
            - { name: kafka, containerPort: 9092 }
          # /healthz responds during recovery, so a long start needs no startup probe.
          livenessProbe:
            httpGet: { path: /healthz, port: http, scheme: HTTP }
            timeoutSeconds: 5
            failureThreshold: 6
          # Updates and evictions wait until the previous broker has its votes and copies.
          readinessProbe:
            httpGet: { path: /readyz/caught-up, port: http, scheme: HTTP }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: "2"
              memory: 4Gi
          volumeMounts:
            - { name: data, mountPath: /var/lib/eastguard }
            - { name: secrets, mountPath: /etc/eastguard, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: "eastguard" }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 100Gi }
