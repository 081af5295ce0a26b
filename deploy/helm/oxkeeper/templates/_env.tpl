{{/* The environment of the server's container as a YAML list, or nothing. server.properties and
extraEnv take precedence over what the chart derives from other values. */}}
{{- define "oxkeeper.env" -}}
{{- $sasl := include "oxkeeper.sasl" . | fromYaml -}}
{{- $backup := include "oxkeeper.backupAccess" (list . "server") | fromYaml -}}
{{- $properties := merge (include "oxkeeper.saslProperties" . | fromYaml) ($backup.properties | default dict) -}}
{{- range $key, $value := .Values.server.properties -}}
{{- $_ := set $properties $key $value -}}
{{- end -}}
{{- $variables := merge (include "oxkeeper.saslVariables" . | fromYaml) ($backup.variables | default dict) -}}
{{- $scalesOverTls := and .Values.scaling.enabled (eq .Values.tls.mode "only") -}}
{{- if $scalesOverTls -}}
{{- /* `oxkeeper members scale` connects with the pod's own certificate, which need not name localhost. */ -}}
{{- range $name, $file := dict "OXKEEPER_CA" "ca.crt" "OXKEEPER_CERT" "tls.crt" "OXKEEPER_KEY" "tls.key" -}}
{{- $_ := set $variables $name (printf "/etc/zookeeper/tls/%s" $file) -}}
{{- end -}}
{{- $_ := set $variables "OXKEEPER_CONNECT" (printf "%s:%d" (include "oxkeeper.podHost" .) (int .Values.ports.client)) -}}
{{- end -}}
{{- if and .Values.scaling.enabled (ne (int .Values.ports.client) 2181) (not $variables.OXKEEPER_CONNECT) -}}
{{- $_ := set $variables "OXKEEPER_CONNECT" (printf "127.0.0.1:%d" (int .Values.ports.client)) -}}
{{- end -}}
{{- if .Values.scaling.enabled -}}
{{- $_ := set $variables "OXKEEPER_POD_COUNT_FILE" "/etc/oxkeeper-pods/count" -}}
{{- end -}}
{{- range .Values.extraEnv -}}
{{- if and $properties (eq .name "SERVER_JVMFLAGS") -}}
{{- fail "extraEnv: the chart sets SERVER_JVMFLAGS for server.properties, sasl and backup. Put all properties into server.properties" -}}
{{- end -}}
{{- $_ := unset $variables .name -}}
{{- end -}}
{{- if .Values.scaling.enabled }}
- name: ZK_SUPER_PASSWORD
  valueFrom:
    secretKeyRef:
      name: {{ .Values.scaling.passwordSecret }}
      key: password
{{- end }}
{{- if or $sasl.kerberos.keytabSecret $scalesOverTls }}
- name: POD_NAME
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
{{- end }}
{{- with $properties }}
- name: SERVER_JVMFLAGS
  {{- $words := list }}
  {{- range $key, $value := . }}
  {{- $words = append $words (printf "-D%s=%s" $key $value) }}
  {{- end }}
  value: {{ join " " $words | quote }}
{{- end }}
{{- range $name, $value := $variables }}
- name: {{ $name }}
  value: {{ quote $value }}
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end -}}
