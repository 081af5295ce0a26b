{{- include "oxkeeper.check" . -}}
{{- $name := include "oxkeeper.fullname" . }}
{{- $server := .Values.server }}
{{- $tls := ne .Values.tls.mode "plain" }}
{{- $sasl := include "oxkeeper.sasl" . | fromYaml }}
{{- $backup := include "oxkeeper.backupAccess" (list . "server") | fromYaml }}
{{- $restore := include "oxkeeper.backupAccess" (list . "restore") | fromYaml }}
{{- $probe := ternary "{port: admin, scheme: HTTPS" "{port: admin" (eq .Values.tls.mode "only") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "oxkeeper.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-hs
  {{- if .Values.scaling.enabled }}
  # After more, and before fewer: oxkeeper members scale N, in a pod.
  {{- else }}
  # Never change this number alone: --servers below names the members.
  {{- end }}
  replicas: {{ int .Values.replicas }}
  # All at once: a member is ready when there is a quorum, so the first alone would wait for ever.
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.minReadySeconds }}
  updateStrategy:
    type: RollingUpdate
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .Values.storage.retention.whenDeleted }}
    whenScaled: {{ .Values.storage.retention.whenScaled }}
  selector:
    matchLabels:
      {{- include "oxkeeper.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "oxkeeper.selector" . | nindent 8 }}
        app.kubernetes.io/name: oxkeeper
        app.kubernetes.io/instance: {{ .Release.Name }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- $annotations := deepCopy (.Values.podAnnotations | default dict) }}
      {{- if $restore }}
      {{- /* Otherwise every `kubectl exec` reports which of the two containers it has chosen. */}}
      {{- $annotations = merge $annotations (dict "kubectl.kubernetes.io/default-container" "kubernetes-zookeeper") }}
      {{- end }}
      {{- with $annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "oxkeeper.serviceAccount" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
      {{- range . }}
      - name: {{ . }}
      {{- end }}
      {{- end }}
      securityContext:
        {{- include "oxkeeper.podSecurity" . | nindent 8 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                {{- include "oxkeeper.selector" . | nindent 16 }}
            topologyKey: kubernetes.io/hostname
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              labelSelector:
                matchLabels:
                  {{- include "oxkeeper.selector" . | nindent 18 }}
              topologyKey: kubernetes.io/hostname
          {{- end }}
      {{- with .Values.topologySpread.zone }}
      topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: {{ . }}
        labelSelector:
          matchLabels:
            {{- include "oxkeeper.selector" $ | nindent 12 }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- if $restore }}
      initContainers:
      {{- include "oxkeeper.restoreContainer" . | nindent 6 }}
      {{- end }}
      containers:
      - name: kubernetes-zookeeper
        image: {{ include "oxkeeper.image" . }}
        imagePullPolicy: {{ .Values.image.pullPolicy }}
        command:
        - start-zookeeper
        {{- if .Values.scaling.enabled }}
        - --servers={{ int .Values.scaling.firstMembers }}
        - --reconfig=true
        {{- else }}
        - --servers={{ int .Values.replicas }}
        {{- end }}
        - --data_dir=/var/lib/zookeeper/data
        {{- if .Values.storage.log.enabled }}
        - --data_log_dir=/var/lib/zookeeper-log
        {{- else }}
        - --data_log_dir=/var/lib/zookeeper/log
        {{- end }}
        - --conf_dir=/opt/zookeeper/conf
        - --client_port={{ int .Values.ports.client }}
        - --election_port={{ int .Values.ports.election }}
        - --server_port={{ int .Values.ports.server }}
        - --admin_port={{ int .Values.ports.admin }}
        - --metrics_port={{ int .Values.ports.metrics }}
        - --tick_time={{ int64 $server.tickTime }}
        - --init_limit={{ int64 $server.initLimit }}
        - --sync_limit={{ int64 $server.syncLimit }}
        - --max_client_cnxns={{ int64 $server.maxClientCnxns }}
        - --snap_retain_count={{ int64 $server.snapRetainCount }}
        - --purge_interval={{ int64 $server.purgeInterval }}
        - --max_session_timeout={{ int64 $server.maxSessionTimeout }}
        - --min_session_timeout={{ int64 $server.minSessionTimeout }}
        - --log_level={{ $server.logLevel }}
        - --log_format={{ $server.logFormat }}
        {{- with .Values.clusterDomain }}
        - --cluster_domain={{ . }}
        {{- end }}
        {{- if $tls }}
        - --tls={{ .Values.tls.mode }}
        {{- end }}
        {{- if ne $sasl.quorum "disabled" }}
        - --quorum_sasl={{ $sasl.quorum }}
        {{- end }}
        {{- with $sasl.kerberos.quorumPrincipal }}
        - --quorum_principal={{ . }}
        {{- end }}
        {{- range $server.extraFlags }}
        - {{ . | quote }}
        {{- end }}
        {{- with include "oxkeeper.env" . | trim }}
        env:
        {{- . | nindent 8 }}
        {{- end }}
        {{- with $backup.envFrom }}
        envFrom:
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - name: client
          containerPort: {{ int .Values.ports.client }}
        - name: server
          containerPort: {{ int .Values.ports.server }}
        - name: leader-election
          containerPort: {{ int .Values.ports.election }}
        {{- if .Values.ports.metrics }}
        - name: metrics
          containerPort: {{ int .Values.ports.metrics }}
        {{- end }}
        - name: admin
          containerPort: {{ int .Values.ports.admin }}
        resources:
          {{- toYaml .Values.resources | nindent 10 }}
        # Until the process answers; it does so before the database is loaded.
        startupProbe:
          httpGet: {{ $probe }}, path: /livez}
          {{- toYaml .Values.probes.startup | nindent 10 }}
        # Never the quorum: its loss would restart all members, and keep them from recovering.
        livenessProbe:
          httpGet: {{ $probe }}, path: /livez}
          {{- toYaml .Values.probes.liveness | nindent 10 }}
        # In a quorum and synchronized: what clients need, and what a drain and an update must wait for.
        readinessProbe:
          httpGet: {{ $probe }}, path: /readyz}
          {{- toYaml .Values.probes.readiness | nindent 10 }}
        {{- if .Values.preStopSleepSeconds }}
        lifecycle:
          preStop:
            # The time that Services need to leave this member out.
            sleep:
              seconds: {{ int .Values.preStopSleepSeconds }}
        {{- end }}
        securityContext:
          {{- include "oxkeeper.containerSecurity" . | nindent 10 }}
        volumeMounts:
        - name: datadir
          mountPath: /var/lib/zookeeper
        {{- if .Values.storage.log.enabled }}
        - name: logdir
          mountPath: /var/lib/zookeeper-log
        {{- end }}
        - name: conf
          mountPath: /opt/zookeeper/conf
        - name: tmp
          mountPath: /tmp
        {{- if .Values.scaling.enabled }}
        - name: oxkeeper-pod-count
          mountPath: /etc/oxkeeper-pods
          readOnly: true
        {{- end }}
        {{- if $tls }}
        - name: tls
          mountPath: /etc/zookeeper/tls
          readOnly: true
        {{- end }}
        {{- if $sasl.jaasSecret }}
        - name: sasl
          mountPath: /etc/zookeeper/sasl
          readOnly: true
        {{- end }}
        {{- with $backup.mounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
      # Generated at each start.
      - name: conf
        emptyDir:
          sizeLimit: 1Mi
      - name: tmp
        emptyDir:
          sizeLimit: 16Mi
      {{- if .Values.scaling.enabled }}
      - name: oxkeeper-pod-count
        configMap:
          name: {{ $name }}-pod-count
      {{- end }}
      {{- if $tls }}
      # Members take over what changes in it; no restart.
      - name: tls
        projected:
          defaultMode: 0440
          sources:
          - secret:
              name: {{ include "oxkeeper.tlsSecret" . }}
              items:
              - {key: tls.key, path: tls.key}
              - {key: tls.crt, path: tls.crt}
              {{- if .Values.tls.trustBundle }}
          - configMap:
              name: {{ .Values.tls.trustBundle }}
              items:
              {{- end }}
              - {key: ca.crt, path: ca.crt}
      {{- end }}
      {{- if $sasl.jaasSecret }}
      # Once a changed JAAS file has reached the pods, `oxkeeper reload` in each applies it.
      - name: sasl
        projected:
          defaultMode: 0440
          sources:
          - secret:
              name: {{ quote $sasl.jaasSecret }}
              items:
              - {key: {{ quote $sasl.jaasKey }}, path: jaas.conf}
              {{- with $sasl.toolsJaasKey }}
              - {key: {{ quote . }}, path: tools.conf}
              {{- end }}
          {{- if $sasl.kerberos.keytabSecret }}
          - secret:
              name: {{ quote $sasl.kerberos.keytabSecret }}
              items:
              - {key: {{ quote $sasl.kerberos.keytabKey }}, path: zookeeper.keytab}
          - configMap:
              name: {{ quote $sasl.kerberos.configMap }}
              items:
              - {key: krb5.conf, path: krb5.conf}
          {{- end }}
      {{- end }}
      {{- /* The init container has every volume of the store that the server has. */}}
      {{- with ($restore | default $backup).volumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      {{- with .Values.extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
  volumeClaimTemplates:
  {{- include "oxkeeper.claim" (dict "name" "datadir" "volume" .Values.storage.data) | nindent 2 }}
  {{- if .Values.storage.log.enabled }}
  {{- include "oxkeeper.claim" (dict "name" "logdir" "volume" .Values.storage.log) | nindent 2 }}
  {{- end }}
