{{- $name := include "oxkeeper-operator.name" . }}
{{- $job := printf "%s/%s" .Release.Namespace $name }}
{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (dict) .Values.podMonitor.labels (include "oxkeeper-operator.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "oxkeeper-operator.selector" . | nindent 6 }}
  podMetricsEndpoints:
  - port: metrics
    path: /metrics
    interval: {{ .Values.podMonitor.interval }}
    relabelings:
    - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- if not .Values.podMonitor.enabled }}
{{- fail "prometheusRule needs the metrics of podMonitor: set podMonitor.enabled" }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (dict) .Values.prometheusRule.labels (include "oxkeeper-operator.labels" . | fromYaml) | toYaml | nindent 4 }}
spec:
  {{- .Files.Get "files/rules.yaml" | replace "job=\"oxkeeper-operator\"" (printf "job=%q" $job) | nindent 2 }}
{{- end }}
