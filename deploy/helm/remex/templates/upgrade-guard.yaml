{{- if include "remex.isGuarded" . }}
{{- $name := printf "%s.%s.upgrade-guard" (include "remex.fullname" .) .Release.Namespace }}
# With podManagementPolicy Parallel, a rolling update stops the last pod even while another pod is down, and it
# ignores the disruption budget. This policy makes the update wait until all pods are ready.
#
# Do not delete the policy or its binding: the API server may then ignore or misjudge a new one until its restart
# (https://github.com/kubernetes/kubernetes/issues/130887). To turn the guard off, remove the annotation
# remex/upgrade-guard from the StatefulSet.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "remex.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  paramKind: {apiVersion: apps/v1, kind: StatefulSet}
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [pods]
        operations: [DELETE]
    objectSelector:
      matchLabels:
        {{- include "remex.selector" . | nindent 8 }}
  variables:
    - name: isGuarded
      expression: >-
        params.metadata.?annotations['remex/upgrade-guard'].orValue('') == 'true'
        && oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.uid == params.metadata.uid)
        && !has(params.metadata.deletionTimestamp)
    - name: revision
      expression: oldObject.metadata.labels[?'controller-revision-hash'].orValue('')
    # The controller has another user name in some clusters, so the rule also applies to a person who deletes
    # an outdated pod. It never applies to other parts of Kubernetes, or to pods that scaling removes.
    - name: isUpdate
      expression: >-
        (request.userInfo.username in
        ['system:kube-controller-manager', 'system:serviceaccount:kube-system:statefulset-controller']
        || (!request.userInfo.username.startsWith('system:')
        && (variables.revision != params.status.?updateRevision.orValue('')
        || params.metadata.generation != params.status.?observedGeneration.orValue(0))))
        && int(oldObject.metadata.name.substring(size(params.metadata.name) + 1)) < params.spec.replicas
    # A pod that is not ready can always be replaced, so that a broken update can be undone.
    - name: isServing
      expression: >-
        !has(oldObject.metadata.deletionTimestamp)
        && oldObject.status.?phase.orValue('') == 'Running'
        && oldObject.status.?conditions.orValue([]).exists(it, it.type == 'Ready' && it.status == 'True')
    - name: applies
      expression: variables.isGuarded && variables.isUpdate && variables.isServing
    # A terminating pod stays ready for some seconds, but these two counts leave it out at once.
    - name: staying
      expression: >-
        params.status.?currentReplicas.orValue(0)
        + (params.status.?currentRevision == params.status.?updateRevision
        ? 0 : params.status.?updatedReplicas.orValue(0))
  validations:
    - expression: >-
        !variables.applies || params.status.?readyReplicas.orValue(0) >= params.spec.replicas
      message: >-
        the update waits until all pods are ready; if a pod needs the update to become ready, delete that pod
    - expression: >-
        !variables.applies || variables.staying >= params.spec.replicas
        || variables.revision != params.status.?currentRevision.orValue('')
      message: >-
        the update waits for a pod that is terminating, or for the deletion of a pod with an earlier, unfinished
        update
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "remex.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  # The StatefulSet in the namespace of the pod.
  paramRef:
    name: {{ include "remex.fullname" . }}
    parameterNotFoundAction: Allow
  matchResources:
    namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: {{ .Release.Namespace | quote }}
{{- end }}
