{{- $console := include "oxkeeper.console" . | fromYaml }}
{{- if $console.enabled }}
{{- $name := printf "%s-console" (include "oxkeeper.fullname" .) }}
{{- $inputs := include "oxkeeper.consoleInputs" . | fromYaml }}
{{- $scheme := ternary "https" "http" (ne $console.tlsSecret "") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
spec:
  # Logins are kept in memory, so there is never a second pod.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      {{- include "oxkeeper.consoleSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "oxkeeper.consoleSelector" . | nindent 8 }}
        app.kubernetes.io/name: oxkeeper-console
        app.kubernetes.io/instance: {{ .Release.Name }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "oxkeeper.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
      {{- range . }}
      - name: {{ . }}
      {{- end }}
      {{- end }}
      securityContext:
        {{- include "oxkeeper.podSecurity" . | nindent 8 }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
      {{- toYaml . | nindent 6 }}
      {{- end }}
      containers:
      - name: console
        image: {{ include "oxkeeper.image" . }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command:
        {{- range $inputs.command }}
        - {{ quote . }}
        {{- end }}
        {{- $password := list }}
        {{- if .Values.scaling.enabled }}
        {{- $reference := dict "secretKeyRef" (dict "name" .Values.scaling.passwordSecret "key" "password") }}
        {{- $password = list (dict "name" "ZK_SUPER_PASSWORD" "valueFrom" $reference) }}
        {{- end }}
        {{- if or $password $inputs.variables .Values.extraEnv }}
        {{- include "oxkeeper.backupEnv" (list . (set $inputs "references" $password)) | nindent 8 }}
        {{- end }}
        {{- /* The kubelet cannot reach the pod's loopback address, so only a console with a URL has probes. */}}
        {{- with $console.url }}
        ports:
        - name: console
          containerPort: 8181
        {{- range $probe, $failures := dict "livenessProbe" 6 "readinessProbe" 3 }}
        {{ $probe }}:
          httpGet:
            port: console
            path: {{ regexReplaceAll "^https://[^/]*" $console.url "" | trimSuffix "/" }}/healthz
            scheme: {{ upper $scheme }}
            # The console refuses the pod's address as a host name.
            httpHeaders:
            - {name: Host, value: localhost}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: {{ $failures }}
        {{- end }}
        {{- end }}
        resources:
          {{- with $console.resources }}
          {{- toYaml . | nindent 10 }}
          {{- else }}
          requests: {cpu: 50m, memory: 128Mi}
          limits: {memory: 512Mi}
          {{- end }}
        terminationMessagePolicy: FallbackToLogsOnError
        securityContext:
          {{- include "oxkeeper.containerSecurity" . | nindent 10 }}
        {{- with $inputs.mounts }}
        volumeMounts:
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with $inputs.volumes }}
      volumes:
      {{- toYaml . | nindent 6 }}
      {{- end }}
{{- if $console.url }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
  {{- with $console.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $console.service.type }}
  selector:
    {{- include "oxkeeper.consoleSelector" . | nindent 4 }}
  ports:
  - name: {{ $scheme }}
    port: {{ ternary 443 80 (eq $scheme "https") }}
    targetPort: 8181
    appProtocol: {{ $scheme }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
# `kubectl port-forward` does not pass through this policy.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "oxkeeper.consoleSelector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  {{- if $console.url }}
  ingress:
  - from:
    {{- with $console.clients }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    - namespaceSelector:
        matchLabels:
          zookeeper-console: "true"
    {{- end }}
    ports:
    - port: 8181
      protocol: TCP
  {{- end }}
  egress:
  {{- include "oxkeeper.dnsEgress" . | nindent 2 }}
  {{- if (include "oxkeeper.sasl" . | fromYaml).kerberos.keytabSecret }}
  - ports:
    - port: 88
      protocol: UDP
    - port: 88
      protocol: TCP
  {{- end }}
  {{- if $inputs.usesStore }}
  {{- include "oxkeeper.backupEgress" . | nindent 2 }}
  {{- end }}
  {{- with .Values.networkPolicy.extraEgress }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  - to:
    - podSelector:
        matchLabels:
          {{- include "oxkeeper.members" . | nindent 10 }}
    ports:
    {{- include "oxkeeper.consolePorts" . | nindent 4 }}
{{- end }}
{{- end }}
