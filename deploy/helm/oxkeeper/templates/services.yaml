{{- $http := ternary "https" "http" (eq .Values.tls.mode "only") }}
# The names of the servers, for each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "oxkeeper.fullname" . }}-hs
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A name must resolve before its server is ready: servers become ready by finding each other.
  publishNotReadyAddresses: true
  selector:
    {{- include "oxkeeper.members" . | nindent 4 }}
  ports:
  - name: server
    port: {{ int .Values.ports.server }}
    appProtocol: tcp
  - name: leader-election
    port: {{ int .Values.ports.election }}
    appProtocol: tcp
  - name: client
    port: {{ int .Values.ports.client }}
    appProtocol: tcp
---
# For clients: members that serve, no others.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "oxkeeper.fullname" . }}-cs
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
  {{- with .Values.clientService.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.clientService.type }}
  selector:
    {{- include "oxkeeper.members" . | nindent 4 }}
  ports:
  - name: client
    port: {{ int .Values.ports.client }}
    appProtocol: tcp
---
# For monitoring. A member that is not ready is the one to look at, so it is listed too.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "oxkeeper.fullname" . }}-metrics
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
    monitoring: {{ include "oxkeeper.fullname" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "oxkeeper.members" . | nindent 4 }}
  ports:
  {{- if .Values.ports.metrics }}
  - name: metrics
    port: {{ int .Values.ports.metrics }}
    appProtocol: {{ $http }}
  {{- end }}
  - name: admin
    port: {{ int .Values.ports.admin }}
    appProtocol: {{ $http }}
