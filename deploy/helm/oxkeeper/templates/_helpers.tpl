{{/* Names of Services have no dots, and a pod's has at most 63 characters with a hash behind it. Never cut: two releases
could get one name. */}}
{{- define "oxkeeper.fullname" -}}
{{- $name := default .Release.Name .Values.fullnameOverride -}}
{{- if or (gt (len $name) 52) (not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $name)) -}}
{{- fail (printf "%q cannot name an ensemble: the name must start with a letter and have at most 52 lowercase letters, digits and '-'. Set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* What the schema cannot say. */}}
{{- define "oxkeeper.check" -}}
{{- $taken := dict -}}
{{- range $name, $port := .Values.ports -}}
{{- $key := toString (int $port) -}}
{{- if and (ne $key "0") (hasKey $taken $key) -}}
{{- fail (printf "ports.%s and ports.%s are both %s" (get $taken $key) $name $key) -}}
{{- end -}}
{{- $_ := set $taken $key $name -}}
{{- end -}}
{{- if and .Values.scaling.enabled (not .Values.scaling.passwordSecret) -}}
{{- fail "scaling.enabled needs scaling.passwordSecret, because only the super user can change the members" -}}
{{- end -}}
{{- with .Values.tls -}}
{{- if and (ne .mode "plain") (not .issuerRef.name) (not .secret) -}}
{{- fail (printf "tls.mode is %s, but there is no certificate: set tls.issuerRef (cert-manager) or tls.secret" .mode) -}}
{{- end -}}
{{- if and .issuerRef.name .secret -}}
{{- fail "tls.issuerRef and tls.secret are both set: set only one of them" -}}
{{- end -}}
{{- end -}}
{{- with .Values.server -}}
{{- if gt (int64 .minSessionTimeout) (int64 .maxSessionTimeout) -}}
{{- fail (printf "server.minSessionTimeout (%d) is more than server.maxSessionTimeout (%d)" (int64 .minSessionTimeout) (int64 .maxSessionTimeout)) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.podMonitor.enabled .Values.serviceMonitor.enabled -}}
{{- fail "podMonitor and serviceMonitor would both scrape each member, and the alerts would count it twice: enable one" -}}
{{- end -}}
{{- if and .Values.prometheusRule.enabled (not .Values.podMonitor.enabled) (not .Values.serviceMonitor.enabled) -}}
{{- fail "prometheusRule needs the metrics of podMonitor or serviceMonitor: enable one" -}}
{{- end -}}
{{- if le (int .Values.terminationGracePeriodSeconds) (int .Values.preStopSleepSeconds) -}}
{{- fail "terminationGracePeriodSeconds must be more than preStopSleepSeconds, because it includes that time" -}}
{{- end -}}
{{- range .Values.extraVolumes -}}
{{- if has .name (list "datadir" "logdir" "conf" "tmp" "tls" "sasl") -}}
{{- fail (printf "extraVolumes: the name %s is reserved for a volume of the chart" .name) -}}
{{- end -}}
{{- end -}}
{{- include "oxkeeper.checkSasl" . -}}
{{- include "oxkeeper.checkBackup" . -}}
{{- include "oxkeeper.checkConsole" . -}}
{{- include "oxkeeper.checkUpgrade" . -}}
{{- end -}}

{{/* The selector of the StatefulSet, which cannot be changed. */}}
{{- define "oxkeeper.selector" -}}
app: {{ include "oxkeeper.fullname" . }}
{{- end -}}

{{/* Selects the members, but no application that shares their label `app`. If the release takes over a StatefulSet whose pods
lack the second label, it is left out until an upgrade finds that rollout complete. */}}
{{- define "oxkeeper.members" -}}
{{- $name := include "oxkeeper.fullname" . -}}
{{- $label := "app.kubernetes.io/name" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $found := dig "spec" "template" "metadata" "labels" $label "" $set -}}
{{- if ne (int (dig "status" "updatedReplicas" 0 $set)) (int (dig "status" "replicas" 0 $set)) -}}
{{- $found = dig "spec" "selector" $label "" (lookup "v1" "Service" .Release.Namespace (print $name "-hs")) -}}
{{- end -}}
{{ include "oxkeeper.selector" . }}
{{- if or (not $set) (eq $found "oxkeeper") }}
{{ $label }}: oxkeeper
{{- end -}}
{{- end -}}

{{- define "oxkeeper.labels" -}}
{{ include "oxkeeper.selector" . }}
app.kubernetes.io/name: oxkeeper
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}

{{/* The Secret with the certificate. */}}
{{- define "oxkeeper.tlsSecret" -}}
{{- default (printf "%s-tls" (include "oxkeeper.fullname" .)) .Values.tls.secret -}}
{{- end -}}

{{/* How monitoring comes in. */}}
{{- define "oxkeeper.scrapeTls" -}}
{{- if eq .Values.tls.mode "only" -}}
scheme: https
tlsConfig:
  serverName: {{ include "oxkeeper.fullname" . }}-cs.{{ .Release.Namespace }}.svc
  ca:
    {{- if .Values.tls.trustBundle }}
    configMap: {name: {{ .Values.tls.trustBundle }}, key: ca.crt}
    {{- else }}
    secret: {name: {{ include "oxkeeper.tlsSecret" . }}, key: ca.crt}
    {{- end }}
{{- end -}}
{{- end -}}

{{- define "oxkeeper.image" -}}
{{- with .Values.image -}}
{{- if .digest -}}
{{ .repository }}@{{ .digest }}
{{- else -}}
{{ .repository }}:{{ default $.Chart.AppVersion .tag }}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "oxkeeper.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{ default (include "oxkeeper.fullname" .) .Values.serviceAccount.name }}
{{- else -}}
{{ default "default" .Values.serviceAccount.name }}
{{- end -}}
{{- end -}}

{{/*
The security contexts of every pod and container. They meet the Pod Security level `restricted`. OpenShift assigns the ids
itself, so the default ones are left out there.
*/}}
{{- define "oxkeeper.podSecurity" -}}
runAsNonRoot: true
{{- range $name := list "runAsUser" "runAsGroup" "fsGroup" }}
{{- $id := get ($.Values.podSecurityContext | default dict) $name }}
{{- if or (kindIs "float64" $id) (kindIs "int64" $id) (kindIs "int" $id) }}
{{ $name }}: {{ int64 $id }}
{{- else if not ($.Capabilities.APIVersions.Has "security.openshift.io/v1") }}
{{ $name }}: 1000
{{- end }}
{{- end }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end -}}

{{- define "oxkeeper.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
runAsNonRoot: true
capabilities:
  drop: [ALL]
{{- end -}}

{{- define "oxkeeper.claim" -}}
- metadata:
    name: {{ .name }}
  spec:
    accessModes: [{{ .volume.accessMode }}]
    {{- with .volume.storageClass }}
    storageClassName: {{ . }}
    {{- end }}
    resources:
      requests:
        storage: {{ .volume.size }}
{{- end -}}

{{/* The egress rules of every NetworkPolicy for DNS. */}}
{{- define "oxkeeper.dnsEgress" -}}
# DNS, wherever it is: in a pod, or at an address of the node.
- ports:
  - port: 53
    protocol: UDP
  - port: 53
    protocol: TCP
# The DNS pods of OpenShift listen on 5353, and a policy sees the port of the pod.
- to:
  - namespaceSelector:
      matchLabels:
        kubernetes.io/metadata.name: openshift-dns
  ports:
  - port: 5353
    protocol: UDP
  - port: 5353
    protocol: TCP
{{- end }}
