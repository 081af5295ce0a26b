{{- $name := include "oxkeeper.fullname" . }}
{{- if or .Values.podMonitor.enabled .Values.serviceMonitor.enabled .Values.prometheusRule.enabled }}
{{- if not .Values.ports.metrics }}
{{- fail "monitoring is enabled, but ports.metrics is 0: set it to a port, such as 7000" }}
{{- end }}
{{- end }}
{{- with .Values.podMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The job is the value of the pod's label `app`: the rules look for it.
  jobLabel: app
  selector:
    matchLabels:
      {{- include "oxkeeper.members" $ | nindent 6 }}
  podMetricsEndpoints:
  - port: metrics
    path: /metrics
    interval: {{ .interval }}
    {{- with include "oxkeeper.scrapeTls" $ }}
    {{- . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
---
{{- with .Values.serviceMonitor }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  jobLabel: app
  selector:
    matchLabels:
      monitoring: {{ $name }}
  endpoints:
  - port: metrics
    path: /metrics
    interval: {{ .interval }}
    {{- with include "oxkeeper.scrapeTls" $ }}
    {{- . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
---
{{- with .Values.prometheusRule }}
{{- if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- $rules := $.Files.Get "files/rules.yaml" }}
  {{- if not (include "oxkeeper.backup" $ | fromYaml).url }}
  {{- /* Leaves out the group of the backup, which is its first line and all indented lines after it. */}}
  {{- $rules = regexReplaceAll "- name: zookeeper-backup\n( .*\n)*" $rules "" }}
  {{- end }}
  {{- if ne $name "zk" }}
  {{- /* Without this label, two releases in one namespace would raise alerts that cannot be told apart. */}}
  {{- $rules = replace "    labels:\n" (printf "    labels:\n      job: %q\n" $name) $rules }}
  {{- end }}
  {{- with $url := .runbookUrl }}
  {{- range $line := regexFindAll "runbook: .*" $rules -1 | uniq }}
  {{- $anchor := index (splitList "\"" $line) 1 | lower | replace " " "-" }}
  {{- $rules = replace $line (printf "%s\n      runbook_url: %q" $line (print $url "#" $anchor)) $rules }}
  {{- end }}
  {{- end }}
  {{- $rules | replace "job=\"zk\"" (printf "job=\"%s\"" $name) | replace "(datadir|logdir)-zk-" (printf "(datadir|logdir)-%s-" $name) | nindent 2 }}
{{- end }}
{{- end }}
---
{{- with .Values.dashboard }}
{{- if .enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "oxkeeper.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    k8s-sidecar-target-directory: {{ quote $.Release.Namespace }}
data:
  {{- /* Grafana's sidecar collects the dashboards of all namespaces, so their paths, titles and uids must differ. */}}
  {{- $namespace := $.Release.Namespace }}
  {{- $id := printf "%s/%s" $namespace $name }}
  {{- $identity := printf `"title": "Oxkeeper %s", "uid": "oxkeeper-%s",` $id (quote $id | sha256sum | trunc 16) }}
  {{- $variable := printf `"name": "namespace", "current": {"text": %q, "value": %q},` $namespace $namespace }}
  {{ $name }}.json: |
    {{- $.Files.Get "files/dashboard.json" | replace `"zk"` (quote $name) | replace `"title": "Oxkeeper",` $identity | replace `"name": "namespace",` $variable | nindent 4 }}
{{- end }}
{{- end }}
