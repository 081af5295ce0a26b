{{- if .Values.scaling.enabled }}
# A pod that has lost its volumes learns here how many other pods may hold the data, even while they have no DNS record.
# A flag or a variable would restart all pods whenever the number changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "oxkeeper.fullname" . }}-pod-count
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
data:
  count: {{ int .Values.replicas | quote }}
{{- end }}
