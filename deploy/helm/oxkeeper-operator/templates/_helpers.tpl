{{/* The network policies of the ensembles admit the operator by the first of these labels. */}}
{{- define "oxkeeper-operator.selector" -}}
app.kubernetes.io/name: oxkeeper-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "oxkeeper-operator.labels" -}}
{{ include "oxkeeper-operator.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* The name of the objects. It contains "operator", so that a release `zk` and a cluster `zk` share no ServiceAccount. */}}
{{- define "oxkeeper-operator.name" -}}
{{ .Release.Name }}{{ if not (contains "operator" .Release.Name) }}-operator{{ end }}
{{- end -}}

{{/* The watched namespaces as a JSON list, which is empty if all are watched. */}}
{{- define "oxkeeper-operator.namespaces" -}}
{{- if not .Values.clusterWide -}}
{{ .Values.watchNamespaces | default (list .Release.Namespace) | toJson }}
{{- else if .Values.watchNamespaces -}}
{{ fail "clusterWide and watchNamespaces are both set: set only one of them" }}
{{- else -}}
[]
{{- end -}}
{{- end -}}

{{/* Grants `rules` to the operator, with a Role in `namespace`, or with a ClusterRole if that is empty. */}}
{{- define "oxkeeper-operator.grant" -}}
{{- $kind := empty .namespace | ternary "ClusterRole" "Role" -}}
{{- $metadata := dict "name" .name "labels" (include "oxkeeper-operator.labels" .root | fromYaml) -}}
{{- with .namespace }}{{ $_ := set $metadata "namespace" . }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata:
  {{- toYaml $metadata | nindent 2 }}
rules:
{{- include .rules .root }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  {{- toYaml $metadata | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ $kind }}
  name: {{ .name }}
subjects:
- kind: ServiceAccount
  name: {{ include "oxkeeper-operator.name" .root }}
  namespace: {{ .root.Release.Namespace | quote }}
{{- end -}}
