{{- $backup := include "oxkeeper.backup" . | fromYaml }}
{{- if and $backup.url $backup.verify.enabled }}
{{- $name := printf "%s-verify" (include "oxkeeper.fullname" .) }}
{{- $access := include "oxkeeper.backupAccess" (list . "verify") | fromYaml }}
# Restores the backup in memory, compares it with what the servers recorded, and notes the result in the store.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
spec:
  schedule: {{ quote $backup.verify.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 1
      activeDeadlineSeconds: {{ int64 $backup.verify.activeDeadlineSeconds }}
      template:
        metadata:
          labels:
            # The label differs from the members', so no Service or budget selects this pod.
            app: {{ $name }}
            app.kubernetes.io/name: oxkeeper-verify
            app.kubernetes.io/instance: {{ .Release.Name }}
            {{- with omit (.Values.podLabels | default dict) "app.kubernetes.io/name" }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        spec:
          restartPolicy: Never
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
            {{- include "oxkeeper.podSecurity" . | nindent 12 }}
          {{- with .Values.nodeSelector }}
          nodeSelector:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.tolerations }}
          tolerations:
          {{- toYaml . | nindent 10 }}
          {{- end }}
          containers:
          - name: verify
            image: {{ include "oxkeeper.image" . }}
            imagePullPolicy: {{ .Values.image.pullPolicy }}
            command: [oxkeeper, backup, verify]
            {{- include "oxkeeper.backupEnv" (list . $access) | nindent 12 }}
            resources:
              {{- toYaml ($backup.verify.resources | default .Values.resources) | nindent 14 }}
            terminationMessagePolicy: FallbackToLogsOnError
            securityContext:
              {{- include "oxkeeper.containerSecurity" . | nindent 14 }}
            {{- with $access.mounts }}
            volumeMounts:
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $access.volumes }}
          volumes:
          {{- toYaml . | nindent 10 }}
          {{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
      app.kubernetes.io/name: oxkeeper-verify
  policyTypes: [Ingress, Egress]
  egress:
  {{- include "oxkeeper.dnsEgress" . | nindent 2 }}
  {{- with include "oxkeeper.backupEgress" . }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- with .Values.networkPolicy.extraEgress }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
{{- end }}
