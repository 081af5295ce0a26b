{{/* The sasl values as YAML, with defaults. A release from before these values existed has none of
them after `helm upgrade --reuse-values`. */}}
{{- define "oxkeeper.sasl" -}}
{{- $kerberos := dict "keytabSecret" "" "keytabKey" "zookeeper.keytab" "configMap" "" "quorumPrincipal" "" -}}
{{- $defaults := dict "jaasSecret" "" "jaasKey" "jaas.conf" "toolsJaasKey" "" "clients" "disabled" "quorum" "disabled" "kerberos" $kerberos -}}
{{- mergeOverwrite $defaults (deepCopy (.Values.sasl | default dict)) | toYaml -}}
{{- end -}}

{{/* Refuses combinations of sasl values that cannot work, or that would protect nothing. */}}
{{- define "oxkeeper.checkSasl" -}}
{{- $sasl := include "oxkeeper.sasl" . | fromYaml -}}
{{- $used := or (ne $sasl.clients "disabled") (ne $sasl.quorum "disabled") -}}
{{- if and $used (not $sasl.jaasSecret) -}}
{{- fail "sasl.clients and sasl.quorum need a JAAS file: set sasl.jaasSecret" -}}
{{- end -}}
{{- if and (not $used) (or $sasl.jaasSecret $sasl.kerberos.keytabSecret) -}}
{{- fail "a Secret for SASL is named, but SASL is disabled: set sasl.clients or sasl.quorum" -}}
{{- end -}}
{{- with $sasl.kerberos -}}
{{- if and (not .keytabSecret) (or .configMap .quorumPrincipal) -}}
{{- fail "Kerberos needs a keytab: set sasl.kerberos.keytabSecret" -}}
{{- end -}}
{{- if and .keytabSecret (not .configMap) -}}
{{- fail "Kerberos needs krb5.conf: set sasl.kerberos.configMap" -}}
{{- end -}}
{{- if and $.Values.scaling.enabled (contains "_HOST" .quorumPrincipal) -}}
{{- fail "sasl.kerberos.quorumPrincipal with _HOST and scaling.enabled: members refuse the principal of a pod that is not a member yet. Give all pods one principal that has the first pod's host name" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The pod's name in DNS. Kubernetes fills in $(POD_NAME). */}}
{{- define "oxkeeper.podHost" -}}
$(POD_NAME).{{ include "oxkeeper.fullname" . }}-hs.{{ .Release.Namespace }}.svc.{{ default "cluster.local" .Values.clusterDomain }}
{{- end -}}

{{/* The process properties that SASL needs, as a YAML map. */}}
{{- define "oxkeeper.saslProperties" -}}
{{- $sasl := include "oxkeeper.sasl" . | fromYaml -}}
{{- if $sasl.jaasSecret }}
java.security.auth.login.config: /etc/zookeeper/sasl/jaas.conf
{{- if $sasl.kerberos.keytabSecret }}
java.security.krb5.conf: /etc/zookeeper/sasl/krb5.conf
pod.host: {{ include "oxkeeper.podHost" . }}
{{- else }}
{{- /* FIPS mode forbids DIGEST-MD5, which is the mechanism for passwords. */}}
zookeeper.fips-mode: "false"
{{- end }}
{{- end }}
{{- if ne $sasl.clients "disabled" }}
zookeeper.authProvider.sasl: org.apache.zookeeper.server.auth.SASLAuthenticationProvider
{{- /* A section that is asked for by name must exist, so a file without it stops the start. */}}
zookeeper.sasl.serverconfig: Server
{{- end }}
{{- if eq $sasl.clients "required" }}
zookeeper.sessionRequireClientSASLAuth: "true"
{{- end }}
{{- end -}}

{{/* The variables that SASL needs beside the properties, as a YAML map. */}}
{{- define "oxkeeper.saslVariables" -}}
{{- $sasl := include "oxkeeper.sasl" . | fromYaml -}}
{{- if or (eq $sasl.clients "required") (and (eq $sasl.clients "optional") $sasl.toolsJaasKey) }}
{{- $file := ternary "/etc/zookeeper/sasl/tools.conf" "/etc/zookeeper/sasl/jaas.conf" (ne $sasl.toolsJaasKey "") }}
OXKEEPER_JAAS: {{ $file }}
CLIENT_JVMFLAGS: -Djava.security.auth.login.config={{ $file }}{{ if not $sasl.kerberos.keytabSecret }} -Dzookeeper.fips-mode=false{{ end }}
{{- end }}
{{- if $sasl.kerberos.keytabSecret }}
KRB5_CONFIG: /etc/zookeeper/sasl/krb5.conf
{{- /* The default directory of the replay cache is on the read-only root file system. */}}
KRB5RCACHEDIR: /tmp
{{- /* A client derives the server's principal from the name by which it connects. */}}
OXKEEPER_CONNECT: {{ include "oxkeeper.podHost" . }}:{{ int .Values.ports.client }}
{{- end }}
{{- end -}}
