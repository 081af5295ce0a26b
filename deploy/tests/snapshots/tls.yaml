---
# Source: oxkeeper/templates/networkpolicy.yaml
# Kubelet's probes come from the pod's own node, whose traffic most network plugins always let in; with one that does not,
# add an ipBlock of the node addresses to networkPolicy.monitoring.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zk
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  podSelector:
    matchLabels:
      app: zk
  policyTypes: [Ingress, Egress]
  ingress:
  # The protocol between servers knows no password: nobody else gets there.
  - from:
    - podSelector:
        matchLabels:
          app: zk
    ports:
    - port: 2888
      protocol: TCP
    - port: 3888
      protocol: TCP
    # `oxkeeper status` and `oxkeeper recover` in one pod ask the other members.
    - port: 2181
      protocol: TCP
  - from:
    - podSelector:
        matchLabels:
          zookeeper-client: "true"
    ports:
    - port: 2181
      protocol: TCP
  - from:
    - namespaceSelector:
        matchLabels:
          zookeeper-monitoring: "true"
    ports:
    - port: 7000
      protocol: TCP
    - port: 8080
      protocol: TCP
  egress:
  # DNS, wherever it is: in a pod, or at an address of the node.
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  # Peers. Without this rule a policy that denies the rest looks like an election that never ends.
  - to:
    - podSelector:
        matchLabels:
          app: zk
    ports:
    - port: 2888
      protocol: TCP
    - port: 3888
      protocol: TCP
    # `oxkeeper status` and `oxkeeper recover` in one pod ask the other members.
    - port: 2181
      protocol: TCP
---
# Source: oxkeeper/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zk-pdb
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      app: zk
---
# Source: oxkeeper/templates/serviceaccount.yaml
# Without rights and without a token: the servers never ask the API server.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zk
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
automountServiceAccountToken: false
---
# Source: oxkeeper/templates/services.yaml
# The names of the servers, for each other.
apiVersion: v1
kind: Service
metadata:
  name: zk-hs
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  clusterIP: None
  # A name must resolve before its server is ready: servers become ready by finding each other.
  publishNotReadyAddresses: true
  selector:
    app: zk
  ports:
  - name: server
    port: 2888
    appProtocol: tcp
  - name: leader-election
    port: 3888
    appProtocol: tcp
  - name: client
    port: 2181
    appProtocol: tcp
---
# Source: oxkeeper/templates/services.yaml
# For clients: members that serve, no others.
apiVersion: v1
kind: Service
metadata:
  name: zk-cs
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  type: ClusterIP
  selector:
    app: zk
  ports:
  - name: client
    port: 2181
    appProtocol: tcp
---
# Source: oxkeeper/templates/services.yaml
# For monitoring. A member that is not ready is the one to look at, so it is listed too.
apiVersion: v1
kind: Service
metadata:
  name: zk-metrics
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
    monitoring: zk
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: zk
  ports:
  - name: metrics
    port: 7000
    appProtocol: https
  - name: admin
    port: 8080
    appProtocol: https
---
# Source: oxkeeper/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zk
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  serviceName: zk-hs
  # Never change this number alone: --servers below names the members.
  replicas: 3
  # All at once: a member is ready when there is a quorum, so the first alone would wait for ever.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy:
    type: RollingUpdate
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app: zk
  template:
    metadata:
      labels:
        app: zk
        app.kubernetes.io/name: oxkeeper
        app.kubernetes.io/instance: zk
    spec:
      serviceAccountName: zk
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: zk
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: zk
      containers:
      - name: kubernetes-zookeeper
        image: oxkeeper:0.2.0
        imagePullPolicy: IfNotPresent
        command:
        - start-zookeeper
        - --servers=3
        - --data_dir=/var/lib/zookeeper/data
        - --data_log_dir=/var/lib/zookeeper-log
        - --conf_dir=/opt/zookeeper/conf
        - --client_port=2181
        - --election_port=3888
        - --server_port=2888
        - --admin_port=8080
        - --metrics_port=7000
        - --tick_time=2000
        - --init_limit=10
        - --sync_limit=5
        - --max_client_cnxns=60
        - --snap_retain_count=3
        - --purge_interval=1
        - --max_session_timeout=40000
        - --min_session_timeout=4000
        - --log_level=INFO
        - --log_format=pattern
        - --tls=only
        ports:
        - name: client
          containerPort: 2181
        - name: server
          containerPort: 2888
        - name: leader-election
          containerPort: 3888
        - name: metrics
          containerPort: 7000
        - name: admin
          containerPort: 8080
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 500m
            memory: 1Gi
        # Until the process answers; it does so before the database is loaded.
        startupProbe:
          httpGet: {port: admin, scheme: HTTPS, path: /livez}
          failureThreshold: 60
          periodSeconds: 5
          timeoutSeconds: 3
        # Never the quorum: its loss would restart all members, and keep them from recovering.
        livenessProbe:
          httpGet: {port: admin, scheme: HTTPS, path: /livez}
          failureThreshold: 6
          periodSeconds: 10
          timeoutSeconds: 5
        # In a quorum and synchronized: what clients need, and what a drain and an update must wait for.
        readinessProbe:
          httpGet: {port: admin, scheme: HTTPS, path: /readyz}
          failureThreshold: 2
          periodSeconds: 5
          timeoutSeconds: 3
        lifecycle:
          preStop:
            # The time that Services need to leave this member out.
            sleep:
              seconds: 3
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: datadir
          mountPath: /var/lib/zookeeper
        - name: logdir
          mountPath: /var/lib/zookeeper-log
        - name: conf
          mountPath: /opt/zookeeper/conf
        - name: tmp
          mountPath: /tmp
        - name: tls
          mountPath: /etc/zookeeper/tls
          readOnly: true
      volumes:
      # Generated at each start.
      - name: conf
        emptyDir:
          sizeLimit: 1Mi
      - name: tmp
        emptyDir:
          sizeLimit: 16Mi
      # Members take over what changes in it; no restart.
      - name: tls
        projected:
          defaultMode: 0440
          sources:
          - secret:
              name: zk-tls
              items:
              - {key: tls.key, path: tls.key}
              - {key: tls.crt, path: tls.crt}
              - {key: ca.crt, path: ca.crt}
  volumeClaimTemplates:
  - metadata:
      name: datadir
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 20Gi
  - metadata:
      name: logdir
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 20Gi
---
# Source: oxkeeper/templates/certificate.yaml
# One for all members, who are servers to clients, and servers and clients to each other.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: zk
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  secretName: zk-tls
  issuerRef:
    kind: ClusterIssuer
    name: internal
  commonName: zk
  usages: [digital signature, server auth, client auth]
  privateKey:
    algorithm: ECDSA
    size: 256
    encoding: PKCS8
    rotationPolicy: Always
  dnsNames:
  # Members, among themselves and for clients that know them one by one.
  - "*.zk-hs.default.svc.cluster.local"
  - "*.zk-hs.default.svc"
  - zk-hs.default.svc.cluster.local
  - zk-hs.default.svc
  # The Service for clients.
  - zk-cs.default.svc.cluster.local
  - zk-cs.default.svc
  - zk-cs.default
  - zk-cs
  # Tools in the pods.
  - localhost
  - "zookeeper.example.com"
  ipAddresses: [127.0.0.1]
---
# Source: oxkeeper/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: zk
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  # The alerts of deploy/kubernetes/production/overlays/monitoring; a test keeps both the same.
  groups:
  - name: zookeeper-ensemble
    rules:
    - alert: ZooKeeperUnseen
      expr: absent(up{job="zk"} == 1)
      for: 2m
      labels:
        severity: critical
      annotations:
        summary: No member of the ensemble can be scraped.
        description: All members are down, or Prometheus cannot reach port 7000. Check the NetworkPolicy and the PodMonitor.
        runbook: docs/operations.md, "No quorum"
    - alert: ZooKeeperMajorityDown
      # Earlier sizes count only if no member is left to report one: the ensemble may have been scaled down.
      expr: |
        sum by (namespace) (up{job="zk"})
          <= (max by (namespace) (quorum_size{job="zk"})
            or max by (namespace) (last_over_time(quorum_size{job="zk"}[1h]))) / 2
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: "{{ $value }} members of the ensemble in {{ $labels.namespace }} are up, which is not a majority."
        description: Without a majority nothing can be written or read.
        runbook: docs/operations.md, "No quorum"
    - alert: ZooKeeperNotOneLeader
      # A single replica is a standalone server, which has no leader and reports no quorum_size.
      expr: |
        count by (namespace) (up{job="zk"} == 1)
          and on (namespace) (count by (namespace) (up{job="zk"}) > 1 or count by (namespace) (quorum_size{job="zk"}))
          unless on (namespace) count by (namespace) (leader_uptime{job="zk"} > 0) == 1
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: The ensemble in {{ $labels.namespace }} does not have exactly one leader.
        description: No leader means that an election is stuck. Two leaders mean that the members have split into two ensembles.
        runbook: docs/operations.md, "No quorum"
    - alert: ZooKeeperMemberDown
      expr: up{job="zk"} == 0
      for: 2m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} cannot be scraped."
        runbook: docs/operations.md, "A member does not come back"
    - alert: ZooKeeperFollowerMissing
      # Only the leader knows, so this is one series.
      expr: synced_followers{job="zk"} < quorum_size{job="zk"} - 1
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "The leader {{ $labels.pod }} has {{ $value }} synchronized followers, so at least one is missing."
        description: Do not drain a node or start an update until the missing follower is back.
        runbook: docs/operations.md, "A member does not come back"
    - alert: ZooKeeperMemberWithoutVote
      # Transactions that it had acknowledged are gone from the end of its log.
      expr: lost_tail{job="zk"} == 1
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: "{{ $labels.pod }} has lost acknowledged transactions, and has no vote until a leader has brought it up to date."
        description: It copies them from the leader once the other members have a quorum. Keep all volumes until then, and find out what damaged its disk.
        runbook: docs/operations.md, "A member does not come back"
    - alert: ZooKeeperEnsembleSplit
      # The members that a server refuses because they have another ensemble id.
      expr: foreign_members{job="zk"} > 0
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: "{{ $labels.pod }} refuses {{ $value }} members that belong to another ensemble."
        description: Clients may be served by an ensemble that started empty. Delete no volume before you know which member has the data.
        runbook: docs/operations.md, "Members belong to different ensembles"
    - alert: ZooKeeperRecoveryPending
      expr: recovering{job="zk"} == 1
      for: 10m
      labels:
        severity: warning
      annotations:
        summary: "The recovery from the data of {{ $labels.pod }} has not finished."
        description: It needs a running majority of the members. The log of this member says what it waits for.
        runbook: docs/operations.md, "A majority has lost its data"
    - alert: ZooKeeperHistorySetAside
      # Histories that are set aside as a mere precaution are not counted.
      expr: set_aside_histories{job="zk"} > 0
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} has set aside a history that may hold the last copy of committed writes."
        description: This is expected after a recovery or a restore. Look at the history, and remove it when you do not need it.
        runbook: docs/operations.md, "History was set aside"
    - alert: ZooKeeperCertificateEnds
      expr: tls_certificate_seconds_left{job="zk"} < 14 * 86400
      for: 1h
      labels:
        severity: warning
      annotations:
        summary: "A certificate in the key store or trust store of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}."
        description: Peers and clients refuse an expired certificate. If cert-manager should have renewed it, read the log of cert-manager.
        runbook: docs/operations.md, "A certificate expires"
    - alert: ZooKeeperCertificateRefused
      # A key and its certificate may briefly not match while they are being replaced.
      expr: tls_files_refused{job="zk"} > 0
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} cannot use its new certificates, and still uses the old ones."
        description: Its log names the file and what is wrong with it. A restart would fail.
        runbook: docs/operations.md, "A certificate expires"
    - alert: ZooKeeperElection
      expr: increase(election_time_count{job="zk"}[5m]) > 0
      labels:
        severity: info
      annotations:
        summary: "{{ $labels.pod }} took part in an election."
        description: This is normal while members restart. Otherwise look for a slow disk, a slow network or a failed node.
        runbook: docs/operations.md, "No quorum"
  - name: zookeeper-service
    rules:
    - alert: ZooKeeperSlowWrites
      # This uses a recent window, because an average since the start hardly moves on an old server.
      expr: |
        histogram_quantile(0.99, sum by (namespace, pod, le) (rate(write_latency_seconds_bucket{job="zk"}[5m]))) > 0.1
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "The p99 write latency is {{ $value | humanizeDuration }} at {{ $labels.pod }}."
        description: The usual cause is a slow disk. Check the fsync latency of all members.
        runbook: docs/operations.md, "Writes are slow"
    - alert: ZooKeeperSlowReads
      expr: |
        histogram_quantile(0.99, sum by (namespace, pod, le) (rate(read_latency_seconds_bucket{job="zk"}[5m]))) > 0.1
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "The p99 read latency is {{ $value | humanizeDuration }} at {{ $labels.pod }}."
        description: Reads wait only for a CPU and for earlier writes of the same session.
        runbook: docs/operations.md, "Reads are slow"
    - alert: ZooKeeperOutstandingRequests
      expr: outstanding_requests{job="zk"} > 10
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "{{ $value }} requests are outstanding on {{ $labels.pod }}."
        runbook: docs/operations.md, "Writes are slow"
    - alert: ZooKeeperSlowLog
      expr: |
        histogram_quantile(0.99, sum by (namespace, pod, le) (rate(fsync_seconds_bucket{job="zk"}[5m]))) > 0.1
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "The p99 fsync latency of the transaction log is {{ $value | humanizeDuration }} at {{ $labels.pod }}."
        description: Every write waits for an fsync. Give the log a volume of its own, on faster storage.
        runbook: docs/operations.md, "Writes are slow"
    - alert: ZooKeeperDigestMismatch
      # With oxkeeper.compat=3.10, and in Apache ZooKeeper 3.10, the names of counters end in _total.
      expr: increase(digest_mismatches_count{job="zk"}[10m]) > 0 or increase(digest_mismatches_count_total{job="zk"}[10m]) > 0
      labels:
        severity: critical
      annotations:
        summary: "The data of {{ $labels.pod }} does not match the digest from the leader."
        description: Move clients to other members, and keep the volume of this member for the investigation.
        runbook: docs/operations.md, "Digests do not match"
    - alert: ZooKeeperSnapshotsBusy
      expr: rate(snapshottime_sum{job="zk"}[5m]) > 100
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} writes snapshots for {{ $value }} ms of each second."
        runbook: docs/operations.md, "Writes are slow"
    - alert: ZooKeeperMemory
      expr: jvm_memory_bytes_used{job="zk", area="heap"} / jvm_memory_bytes_max{job="zk", area="heap"} > 0.8
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its memory limit."
        runbook: docs/operations.md, "Memory grows"
    - alert: ZooKeeperVolumeFull
      # Kubelet's metric, for the claims of this set.
      expr: |
        kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"(datadir|logdir)-zk-[0-9]+"}
          / kubelet_volume_stats_capacity_bytes < 0.2
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: "{{ $labels.persistentvolumeclaim }} has {{ $value | humanizePercentage }} free."
        description: A server that cannot write its log exits, and cannot start until there is free space.
        runbook: docs/operations.md, "A disk is full"
  # Customary thresholds. They show that an ensemble is large, not that it is unhealthy. Adjust them to your load.
  - name: zookeeper-size
    rules:
    - alert: ZooKeeperManyZnodes
      expr: znode_count{job="zk"} > 1000000
      for: 15m
      labels:
        severity: info
      annotations:
        runbook: docs/operations.md, "Memory grows"
        summary: "{{ $labels.pod }} holds {{ $value }} znodes."
    - alert: ZooKeeperMuchData
      expr: approximate_data_size{job="zk"} / 1024 / 1024 > 1024
      for: 15m
      labels:
        severity: info
      annotations:
        runbook: docs/operations.md, "Memory grows"
        summary: "{{ $labels.pod }} holds {{ $value }} MiB."
    - alert: ZooKeeperManyConnections
      expr: num_alive_connections{job="zk"} > 50
      for: 15m
      labels:
        severity: info
      annotations:
        runbook: docs/operations.md, "Connections are refused"
        summary: "{{ $labels.pod }} has {{ $value }} connections."
    - alert: ZooKeeperManyWatches
      expr: watch_count{job="zk"} > 10000
      for: 15m
      labels:
        severity: info
      annotations:
        runbook: docs/operations.md, "Memory grows"
        summary: "{{ $labels.pod }} holds {{ $value }} watches."
    - alert: ZooKeeperManyDescriptors
      expr: open_file_descriptor_count{job="zk"} > 300
      for: 15m
      labels:
        severity: info
      annotations:
        runbook: docs/operations.md, "Connections are refused"
        summary: "{{ $labels.pod }} has {{ $value }} open files and connections."
---
# Source: oxkeeper/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: zk
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  jobLabel: app
  selector:
    matchLabels:
      monitoring: zk
  endpoints:
  - port: metrics
    path: /metrics
    interval: 30s
    scheme: https
    tlsConfig:
      serverName: zk-cs.default.svc
      ca:
        secret: {name: zk-tls, key: ca.crt}
