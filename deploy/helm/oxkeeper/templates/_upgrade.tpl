{{/* Refuses changes that would split or stop a running ensemble. The lookup is empty when no cluster
is asked, and a set without pods has been stopped for the change. */}}
{{- define "oxkeeper.checkUpgrade" -}}
{{- $found := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "oxkeeper.fullname" .) -}}
{{- $now := int (dig "spec" "replicas" 0 $found) -}}
{{- if ne $now 0 -}}
{{- $flags := dict "--tls" "plain" "--quorum_sasl" "disabled" "--reconfig" "false" -}}
{{- range dig "spec" "template" "spec" "containers" (list) $found -}}
{{- range .command -}}
{{- $parts := splitList "=" . -}}
{{- $_ := set $flags (first $parts) (last $parts) -}}
{{- end -}}
{{- end -}}

{{- $wanted := int .Values.replicas -}}
{{- $guide := "see \"Changing the number of members\" in the manual" -}}
{{- $scalable := eq (get $flags "--reconfig") "true" -}}
{{- if ne $now $wanted -}}
{{- if and $scalable (not .Values.scaling.enabled) -}}
{{- fail (printf "replicas: the ensemble has %d members, and changing that needs scaling.enabled, which this upgrade would turn off. Add --reuse-values, or pass your values again (%s)" $now $guide) -}}
{{- else if not $scalable -}}
{{- fail (printf "replicas: the ensemble has %d members in a fixed list, and %d rolled out one by one could make two majorities. Roll out scaling.enabled first, with replicas and scaling.firstMembers at %d (%s)" $now $wanted $now $guide) -}}
{{- end -}}
{{- end -}}
{{- if and .Values.scaling.enabled (hasKey $flags "--servers") -}}
{{- $first := int (get $flags "--servers") -}}
{{- if ne $first (int .Values.scaling.firstMembers) -}}
{{- fail (printf "scaling.firstMembers must be %d, the number of members that the running pods were started with (%s)" $first $guide) -}}
{{- end -}}
{{- end -}}

{{- $steps := dict "plain" 0 "accept" 1 "both" 2 "only" 3 -}}
{{- $was := get $flags "--tls" -}}
{{- $far := sub (get $steps .Values.tls.mode) (get $steps $was) -}}
{{- if or (gt $far 1) (lt $far -1) -}}
{{- fail (printf "tls.mode: the members are at %s, and could not form an ensemble with those at %s. Take one step per upgrade: plain, accept, both, only" $was .Values.tls.mode) -}}
{{- end -}}

{{- $steps = dict "disabled" 0 "accept" 1 "login" 2 "required" 3 -}}
{{- $was = get $flags "--quorum_sasl" -}}
{{- $next := (include "oxkeeper.sasl" . | fromYaml).quorum -}}
{{- $far = sub (get $steps $next) (get $steps $was) -}}
{{- if or (gt $far 1) (lt $far -1) -}}
{{- fail (printf "sasl.quorum: the members are at %s, and could not form an ensemble with those at %s. Take one step per upgrade: disabled, accept, login, required" $was $next) -}}
{{- end -}}
{{- end -}}
{{- end -}}
