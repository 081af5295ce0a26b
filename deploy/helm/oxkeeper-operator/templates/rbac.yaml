{{- $name := include "oxkeeper-operator.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "oxkeeper-operator.labels" . | nindent 4 }}
{{- include "oxkeeper-operator.grant" (dict "root" . "name" (print $name "-lease") "namespace" .Release.Namespace "rules" "oxkeeper-operator.leaseRules") }}
{{- range include "oxkeeper-operator.namespaces" . | fromJsonArray | default (list "") }}
{{- include "oxkeeper-operator.grant" (dict "root" $ "name" $name "namespace" . "rules" "oxkeeper-operator.clusterRules") }}
{{- end }}
