{{- /*
The StatefulSet controller starts every update at the highest pod, and does not look at the pods
below. This policy makes the API server refuse a change that would stop a pod while another is down.
It also refuses a lower replicas that checks.yaml has not seen. Unlike the checks there, it covers
rollbacks and kubectl apply.
*/}}
{{- if .Values.update.guard }}
{{- $name := include "eastguard.name" . }}
{{- $policy := printf "%s.%s.rollout-guard" .Release.Namespace $name }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: { {{ include "eastguard.label" . }} }
spec:
  matchConstraints:
    namespaceSelector:
      matchLabels: { kubernetes.io/metadata.name: {{ quote .Release.Namespace }} }
    resourceRules:
      - { apiGroups: [apps], apiVersions: [v1], resources: [statefulsets], resourceNames: [{{ $name }}], operations: [UPDATE] }
  variables:
    - name: stopsPods
      expression: >-
        (object.spec.template != oldObject.spec.template || object.spec.updateStrategy != oldObject.spec.updateStrategy)
        && object.spec.updateStrategy.type == 'RollingUpdate'
        && object.spec.updateStrategy.?rollingUpdate.?partition.orValue(0) < object.spec.replicas
    - { name: pods, expression: oldObject.spec.replicas }
    - { name: ready, expression: 'oldObject.status.?readyReplicas.orValue(0)' }
    # The pods that the running update leaves alone.
    - name: held
      expression: >-
        oldObject.spec.updateStrategy.type == 'OnDelete' ? variables.pods
        : oldObject.spec.updateStrategy.?rollingUpdate.?partition.orValue(0)
    # A pod that has just been told to stop still counts as ready.
    - name: isAtRest
      expression: >-
        variables.ready == variables.pods
        && oldObject.status.?updatedReplicas.orValue(0) >= variables.pods - variables.held
    # Only the highest pod has changed, so it is the one that is down, and the next update starts with it.
    - name: isAtFirstPod
      expression: >-
        variables.held == 0 && variables.ready >= variables.pods - 1
        && oldObject.status.currentRevision != oldObject.status.updateRevision
        && oldObject.status.?currentReplicas.orValue(0) == variables.pods - 1
  validations:
    - expression: >-
        !variables.stopsPods || variables.ready == 0
        || (oldObject.status.observedGeneration == oldObject.metadata.generation && (variables.isAtRest || variables.isAtFirstPod))
      message: >-
        this change could stop a broker while another is down: wait until the rollout has ended and all pods are ready,
        or set update.partition to replicas and repair the broken pod first
    - expression: >-
        object.spec.replicas >= oldObject.spec.replicas
        || (has(object.metadata.annotations) && 'eastguard/may-shrink-generation' in object.metadata.annotations
        && object.metadata.annotations['eastguard/may-shrink-generation'] in ['any', string(oldObject.metadata.generation)])
      message: >-
        this change would remove brokers that may hold data: keep replicas, or decommission them and lower it with
        helm upgrade; a tool that only renders the chart must name their pods in skipDecommission
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: { {{ include "eastguard.label" . }} }
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
{{- end }}
