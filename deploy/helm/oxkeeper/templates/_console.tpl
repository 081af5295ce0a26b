{{/* The console values as YAML, with defaults. A release from before these values existed has none of
them after `helm upgrade --reuse-values`. A test keeps the defaults equal to those in values.yaml. */}}
{{- define "oxkeeper.console" -}}
{{- $proxy := dict "secret" "" "userHeader" "X-Forwarded-User" "admins" list -}}
{{- $service := dict "type" "ClusterIP" "annotations" dict -}}
{{- $defaults := dict "enabled" false "allowWrites" list "backupIdentity" false "resources" dict -}}
{{- $defaults = merge $defaults (dict "url" "" "usersSecret" "" "tlsSecret" "" "proxy" $proxy "service" $service "clients" list) -}}
{{- mergeOverwrite $defaults (deepCopy (.Values.console | default dict)) | toYaml -}}
{{- end -}}

{{/* Refuses combinations of console values that cannot work. They may stay set while it is off. */}}
{{- define "oxkeeper.checkConsole" -}}
{{- $console := include "oxkeeper.console" . | fromYaml -}}
{{- $hasLogins := or $console.usersSecret $console.proxy.secret -}}
{{- if $console.enabled -}}
{{- if and $console.usersSecret $console.proxy.secret -}}
{{- fail "console.usersSecret and console.proxy.secret are both set: set only one of them" -}}
{{- end -}}
{{- if and $hasLogins (not $console.url) -}}
{{- fail "the console accepts only requests for its own address: set console.url, such as https://zk.example.com" -}}
{{- end -}}
{{- if and $console.usersSecret (not $console.tlsSecret) -}}
{{- fail "console.usersSecret needs HTTPS, because users send their passwords: set console.tlsSecret" -}}
{{- end -}}
{{- if and (not $hasLogins) (or $console.url $console.tlsSecret $console.clients $console.service.annotations (ne $console.service.type "ClusterIP")) -}}
{{- fail "console.url, console.tlsSecret, console.service and console.clients are for a console with logins: set console.usersSecret or console.proxy.secret" -}}
{{- end -}}
{{- if and $console.proxy.admins (not $console.proxy.secret) -}}
{{- fail "console.proxy.admins names users of a proxy: set console.proxy.secret" -}}
{{- end -}}
{{- $backup := include "oxkeeper.backup" . | fromYaml -}}
{{- if and $console.backupIdentity (not (and $backup.age.identitySecret (regexMatch "^(s3|gs|az)://" $backup.url))) -}}
{{- fail "console.backupIdentity needs an encrypted backup in a bucket: set backup.url and backup.age.identitySecret" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The label that selects the console's pod. Its key is not `app`, so that no selector of members
matches the pod, not even that of an ensemble named NAME-console. */}}
{{- define "oxkeeper.consoleSelector" -}}
oxkeeper.internal/console: {{ include "oxkeeper.fullname" . }}
{{- end -}}

{{/* The ports of the members to which the console connects, as those of a NetworkPolicy rule. */}}
{{- define "oxkeeper.consolePorts" -}}
- port: {{ int .Values.ports.client }}
  protocol: TCP
- port: {{ int .Values.ports.admin }}
  protocol: TCP
{{- end -}}

{{/* The command, variables and files of the console's container, as a YAML map with the keys command,
variables, envFrom, volumes and mounts. The key usesStore says whether it reads the backup. */}}
{{- define "oxkeeper.consoleInputs" -}}
{{- $name := include "oxkeeper.fullname" . -}}
{{- $console := include "oxkeeper.console" . | fromYaml -}}
{{- $sasl := include "oxkeeper.sasl" . | fromYaml -}}
{{- /* The members accept TLS in the modes before and after `both`, so the console reaches all of them
during each rollout. */ -}}
{{- $tls := has .Values.tls.mode (list "both" "only") -}}
{{- $logsIn := or (eq $sasl.clients "required") (and (eq $sasl.clients "optional") $sasl.toolsJaasKey) -}}
{{- $kerberos := and $logsIn $sasl.kerberos.keytabSecret -}}

{{- /* Certificates and Kerberos principals have the full host name. The short one resolves in any domain. */ -}}
{{- $domain := printf "%s.svc" .Release.Namespace -}}
{{- if or .Values.clusterDomain $tls $kerberos -}}
{{- $domain = printf "%s.%s" $domain (default "cluster.local" .Values.clusterDomain) -}}
{{- end -}}
{{- $members := list -}}
{{- $admins := list -}}
{{- range until (int .Values.replicas) -}}
{{- $host := printf "%s-%d.%s-hs.%s" $name . $name $domain -}}
{{- $members = append $members (printf "%s:%d" $host (int $.Values.ports.client)) -}}
{{- $admins = append $admins (printf "https://%s:%d" $host (int $.Values.ports.admin)) -}}
{{- end -}}
{{- /* A port without a URL means plaintext. */ -}}
{{- $admin := ternary (join "," $admins) (toString (int .Values.ports.admin)) (eq .Values.tls.mode "only") -}}
{{- $command := list "oxkeeper" "console" (printf "--connect=%s" (join "," $members)) (printf "--admin=%s" $admin) -}}

{{- /* Each entry has the name of a volume, which is also its directory in /etc/zookeeper, and its sources. */ -}}
{{- $files := list -}}
{{- $variables := dict -}}
{{- $key := dict "key" "tls.key" "path" "tls.key" -}}
{{- $certificate := dict "key" "tls.crt" "path" "tls.crt" -}}
{{- if $tls -}}
{{- $ca := dict "key" "ca.crt" "path" "ca.crt" -}}
{{- $secret := dict "name" (include "oxkeeper.tlsSecret" .) "items" (list $key $certificate $ca) -}}
{{- $sources := list (dict "secret" $secret) -}}
{{- with .Values.tls.trustBundle -}}
{{- $_ := set $secret "items" (list $key $certificate) -}}
{{- $sources = append $sources (dict "configMap" (dict "name" . "items" (list $ca))) -}}
{{- end -}}
{{- $files = append $files (list "tls" $sources) -}}
{{- range $variable, $file := dict "OXKEEPER_CA" "ca.crt" "OXKEEPER_CERT" "tls.crt" "OXKEEPER_KEY" "tls.key" -}}
{{- $_ := set $variables $variable (printf "/etc/zookeeper/tls/%s" $file) -}}
{{- end -}}
{{- end -}}

{{- if $logsIn -}}
{{- $jaas := dict "key" (default $sasl.jaasKey $sasl.toolsJaasKey) "path" "tools.conf" -}}
{{- $sources := list (dict "secret" (dict "name" $sasl.jaasSecret "items" (list $jaas))) -}}
{{- $_ := set $variables "OXKEEPER_JAAS" "/etc/zookeeper/sasl/tools.conf" -}}
{{- if $kerberos -}}
{{- $keytab := dict "key" $sasl.kerberos.keytabKey "path" "zookeeper.keytab" -}}
{{- $configuration := dict "key" "krb5.conf" "path" "krb5.conf" -}}
{{- $sources = append $sources (dict "secret" (dict "name" $sasl.kerberos.keytabSecret "items" (list $keytab))) -}}
{{- $sources = append $sources (dict "configMap" (dict "name" $sasl.kerberos.configMap "items" (list $configuration))) -}}
{{- $_ := set $variables "KRB5_CONFIG" "/etc/zookeeper/sasl/krb5.conf" -}}
{{- end -}}
{{- $files = append $files (list "sasl" $sources) -}}
{{- end -}}

{{- with $console.url -}}
{{- $command = concat $command (list "--listen=0.0.0.0:8181" (printf "--url=%s" .)) -}}
{{- end -}}
{{- with $console.tlsSecret -}}
{{- $files = append $files (list "console-tls" (list (dict "secret" (dict "name" . "items" (list $key $certificate))))) -}}
{{- $command = concat $command (list "--tls-cert=/etc/zookeeper/console-tls/tls.crt" "--tls-key=/etc/zookeeper/console-tls/tls.key") -}}
{{- end -}}
{{- with $console.usersSecret -}}
{{- $files = append $files (list "console-users" (list (dict "secret" (dict "name" . "items" (list (dict "key" "users" "path" "users")))))) -}}
{{- $command = append $command "--users=/etc/zookeeper/console-users/users" -}}
{{- end -}}
{{- with $console.proxy.secret -}}
{{- $files = append $files (list "console-proxy" (list (dict "secret" (dict "name" . "items" (list (dict "key" "secret" "path" "secret")))))) -}}
{{- $command = append $command "--proxy-secret-file=/etc/zookeeper/console-proxy/secret" -}}
{{- $command = append $command (printf "--proxy-user-header=%s" $console.proxy.userHeader) -}}
{{- with $console.proxy.admins -}}
{{- $command = append $command (printf "--proxy-admins=%s" (join "," .)) -}}
{{- end -}}
{{- end -}}
{{- range $console.allowWrites -}}
{{- $command = append $command (printf "--allow-writes=%s" .) -}}
{{- end -}}

{{- $volumes := list -}}
{{- $mounts := list -}}
{{- range $files -}}
{{- $volumes = append $volumes (dict "name" (first .) "projected" (dict "defaultMode" 0440 "sources" (last .))) -}}
{{- $mounts = append $mounts (dict "name" (first .) "mountPath" (printf "/etc/zookeeper/%s" (first .)) "readOnly" true) -}}
{{- end -}}
{{- $store := include "oxkeeper.backupAccess" (list . "console") | fromYaml -}}
{{- $inputs := dict "command" $command "variables" (merge $variables ($store.variables | default dict)) -}}
{{- $_ := set $inputs "volumes" (concat $volumes ($store.volumes | default list)) -}}
{{- $_ := set $inputs "mounts" (concat $mounts ($store.mounts | default list)) -}}
{{- merge $inputs (dict "envFrom" $store.envFrom "usesStore" (not (empty $store))) | toYaml -}}
{{- end -}}
