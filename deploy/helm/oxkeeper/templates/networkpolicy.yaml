{{- if .Values.networkPolicy.enabled }}
# Kubelet's probes come from the pod's own node, whose traffic most network plugins always let in; with one that does not,
# add an ipBlock of the node addresses to networkPolicy.monitoring.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "oxkeeper.fullname" . }}
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "oxkeeper.members" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
  # The protocol between servers knows no password: nobody else gets there.
  - from:
    - podSelector:
        matchLabels:
          {{- include "oxkeeper.members" . | nindent 10 }}
    ports:
    - port: {{ int .Values.ports.server }}
      protocol: TCP
    - port: {{ int .Values.ports.election }}
      protocol: TCP
    # `oxkeeper status` and `oxkeeper recover` in one pod ask the other members.
    - port: {{ int .Values.ports.client }}
      protocol: TCP
  - from:
    {{- with .Values.networkPolicy.clients }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    - podSelector:
        matchLabels:
          zookeeper-client: "true"
    {{- end }}
    ports:
    - port: {{ int .Values.ports.client }}
      protocol: TCP
  - from:
    {{- with .Values.networkPolicy.monitoring }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    - namespaceSelector:
        matchLabels:
          zookeeper-monitoring: "true"
    {{- end }}
    ports:
    {{- if .Values.ports.metrics }}
    - port: {{ int .Values.ports.metrics }}
      protocol: TCP
    {{- end }}
    - port: {{ int .Values.ports.admin }}
      protocol: TCP
  {{- if (include "oxkeeper.console" . | fromYaml).enabled }}
  - from:
    - podSelector:
        matchLabels:
          {{- include "oxkeeper.consoleSelector" . | nindent 10 }}
    ports:
    {{- include "oxkeeper.consolePorts" . | nindent 4 }}
  {{- end }}
  egress:
  {{- include "oxkeeper.dnsEgress" . | nindent 2 }}
  {{- if (include "oxkeeper.sasl" . | fromYaml).kerberos.keytabSecret }}
  # The Kerberos KDC, wherever it is.
  - ports:
    - port: 88
      protocol: UDP
    - port: 88
      protocol: TCP
  {{- end }}
  {{- with include "oxkeeper.backupEgress" . }}
  # The store for backups.
  {{- . | nindent 2 }}
  {{- end }}
  {{- with .Values.networkPolicy.extraEgress }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  # Peers. Without this rule a policy that denies the rest looks like an election that never ends.
  - to:
    - podSelector:
        matchLabels:
          {{- include "oxkeeper.members" . | nindent 10 }}
    ports:
    - port: {{ int .Values.ports.server }}
      protocol: TCP
    - port: {{ int .Values.ports.election }}
      protocol: TCP
    # `oxkeeper status` and `oxkeeper recover` in one pod ask the other members.
    - port: {{ int .Values.ports.client }}
      protocol: TCP
{{- end }}
