{{- with .Values.podDisruptionBudget }}
{{- if .enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "oxkeeper.fullname" $ }}-pdb
  labels:
    {{- include "oxkeeper.labels" $ | nindent 4 }}
spec:
  maxUnavailable: {{ .maxUnavailable }}
  unhealthyPodEvictionPolicy: {{ .unhealthyPodEvictionPolicy }}
  selector:
    matchLabels:
      {{- include "oxkeeper.members" $ | nindent 6 }}
{{- end }}
{{- end }}
