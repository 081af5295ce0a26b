{{- if .Values.deletionProtection.enabled }}
{{- /* A policy belongs to no namespace, so its name includes that of the release. */}}
{{- $name := printf "%s.%s" (include "oxkeeper-operator.name" .) .Release.Namespace }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [oxkeeper.internal]
      apiVersions: [v1alpha1]
      operations: [DELETE]
      resources: [oxkeeperclusters]
  validations:
  # A namespace that is being deleted loses its pods and claims anyway. A refusal would only make the deletion hang.
  - expression: >-
      oldObject.metadata.?annotations[?'oxkeeper.internal/allow-deletion'].orValue('') == 'true'
      || has(namespaceObject.metadata.deletionTimestamp)
    reason: Forbidden
    messageExpression: >-
      'Deleting this cluster would stop its servers. To allow that, run: kubectl annotate -n ' + request.namespace
      + ' oxkeepercluster ' + oldObject.metadata.name + ' oxkeeper.internal/allow-deletion=true'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ $name }}
  validationActions: [Deny]
  {{- if not .Values.clusterWide }}
  matchResources:
    namespaceSelector:
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values: {{ include "oxkeeper-operator.namespaces" . }}
  {{- end }}
{{- end }}
