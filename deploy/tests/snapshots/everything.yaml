---
# Source: oxkeeper/templates/networkpolicy.yaml
# Kubelet's probes come from the pod's own node, whose traffic most network plugins always let in; with one that does not,
# add an ipBlock of the node addresses to networkPolicy.monitoring.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
spec:
  podSelector:
    matchLabels:
      app: coordination
      app.kubernetes.io/name: oxkeeper
  policyTypes: [Ingress, Egress]
  ingress:
  # The protocol between servers knows no password: nobody else gets there.
  - from:
    - podSelector:
        matchLabels:
          app: coordination
          app.kubernetes.io/name: oxkeeper
    ports:
    - port: 2888
      protocol: TCP
    - port: 3888
      protocol: TCP
    # `oxkeeper status` and `oxkeeper recover` in one pod ask the other members.
    - port: 2181
      protocol: TCP
  - from:
    - namespaceSelector:
        matchLabels:
          team: data
      podSelector:
        matchLabels:
          zookeeper-client: "true"
    ports:
    - port: 2181
      protocol: TCP
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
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
  # The DNS pods of OpenShift listen on 5353, and a policy sees the port of the pod.
  - to:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: openshift-dns
    ports:
    - port: 5353
      protocol: UDP
    - port: 5353
      protocol: TCP
  # The Kerberos KDC, wherever it is.
  - ports:
    - port: 88
      protocol: UDP
    - port: 88
      protocol: TCP
  - ports:
    - port: 80
      protocol: TCP
  # Peers. Without this rule a policy that denies the rest looks like an election that never ends.
  - to:
    - podSelector:
        matchLabels:
          app: coordination
          app.kubernetes.io/name: oxkeeper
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
  name: coordination-pdb
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      app: coordination
      app.kubernetes.io/name: oxkeeper
---
# Source: oxkeeper/templates/serviceaccount.yaml
# Without rights and without a token: the servers never ask the API server.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
  annotations:
    example.com/role: none
automountServiceAccountToken: false
---
# Source: oxkeeper/templates/monitoring.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: coordination-dashboard
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
    grafana_dashboard: "1"
  annotations:
    k8s-sidecar-target-directory: "default"
data:
  coordination.json: |
    # as in files/dashboard.json
---
# Source: oxkeeper/templates/podcount.yaml
# A pod that has lost its volumes learns here how many other pods may hold the data, even while they have no DNS record.
# A flag or a variable would restart all pods whenever the number changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: coordination-pod-count
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
data:
  count: "5"
---
# Source: oxkeeper/templates/services.yaml
# The names of the servers, for each other.
apiVersion: v1
kind: Service
metadata:
  name: coordination-hs
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
spec:
  clusterIP: None
  # A name must resolve before its server is ready: servers become ready by finding each other.
  publishNotReadyAddresses: true
  selector:
    app: coordination
    app.kubernetes.io/name: oxkeeper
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
  name: coordination-cs
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
  annotations:
    example.com/internal: "true"
spec:
  type: LoadBalancer
  selector:
    app: coordination
    app.kubernetes.io/name: oxkeeper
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
  name: coordination-metrics
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
    monitoring: coordination
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: coordination
    app.kubernetes.io/name: oxkeeper
  ports:
  - name: metrics
    port: 7000
    appProtocol: http
  - name: admin
    port: 8080
    appProtocol: http
---
# Source: oxkeeper/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
spec:
  serviceName: coordination-hs
  # After more, and before fewer: oxkeeper members scale N, in a pod.
  replicas: 5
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
      app: coordination
  template:
    metadata:
      labels:
        app: coordination
        app.kubernetes.io/name: oxkeeper
        app.kubernetes.io/instance: zk
        team: infra
      annotations:
        example.com/owner: infra
    spec:
      serviceAccountName: coordination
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
                app: coordination
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: coordination
      nodeSelector:
        disk: ssd
      tolerations:
      - effect: NoSchedule
        key: dedicated
        operator: Equal
        value: coordination
      containers:
      - name: kubernetes-zookeeper
        image: oxkeeper:0.7.0
        imagePullPolicy: IfNotPresent
        command:
        - start-zookeeper
        - --servers=3
        - --reconfig=true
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
        - --cluster_domain=cluster.local
        - --tls=both
        - --quorum_sasl=required
        - --quorum_principal=zkquorum/coordination-0.coordination-hs.default.svc.cluster.local
        - "--whitelist=srvr,ruok,mntr"
        env:
        - name: ZK_SUPER_PASSWORD
          valueFrom:
            secretKeyRef:
              name: zk-super
              key: password
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: SERVER_JVMFLAGS
          value: "-Djava.security.auth.login.config=/etc/zookeeper/sasl/jaas.conf -Djava.security.krb5.conf=/etc/zookeeper/sasl/krb5.conf -Dpod.host=$(POD_NAME).coordination-hs.default.svc.cluster.local -Dzookeeper.authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider -Dzookeeper.sasl.serverconfig=Server -Dzookeeper.sessionRequireClientSASLAuth=true"
        - name: CLIENT_JVMFLAGS
          value: "-Djava.security.auth.login.config=/etc/zookeeper/sasl/tools.conf"
        - name: KRB5RCACHEDIR
          value: "/tmp"
        - name: KRB5_CONFIG
          value: "/etc/zookeeper/sasl/krb5.conf"
        - name: OXKEEPER_CONNECT
          value: "$(POD_NAME).coordination-hs.default.svc.cluster.local:2181"
        - name: OXKEEPER_JAAS
          value: "/etc/zookeeper/sasl/tools.conf"
        - name: OXKEEPER_POD_COUNT_FILE
          value: "/etc/oxkeeper-pods/count"
        - name: TZ
          value: UTC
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
          httpGet: {port: admin, path: /livez}
          failureThreshold: 60
          periodSeconds: 5
          timeoutSeconds: 3
        # Never the quorum: its loss would restart all members, and keep them from recovering.
        livenessProbe:
          httpGet: {port: admin, path: /livez}
          failureThreshold: 6
          periodSeconds: 10
          timeoutSeconds: 5
        # In a quorum and synchronized: what clients need, and what a drain and an update must wait for.
        readinessProbe:
          httpGet: {port: admin, path: /readyz}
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
        - name: oxkeeper-pod-count
          mountPath: /etc/oxkeeper-pods
          readOnly: true
        - name: tls
          mountPath: /etc/zookeeper/tls
          readOnly: true
        - name: sasl
          mountPath: /etc/zookeeper/sasl
          readOnly: true
        - mountPath: /var/log/zookeeper
          name: audit
      volumes:
      # Generated at each start.
      - name: conf
        emptyDir:
          sizeLimit: 1Mi
      - name: tmp
        emptyDir:
          sizeLimit: 16Mi
      - name: oxkeeper-pod-count
        configMap:
          name: coordination-pod-count
      # Members take over what changes in it; no restart.
      - name: tls
        projected:
          defaultMode: 0440
          sources:
          - secret:
              name: coordination-certificate
              items:
              - {key: tls.key, path: tls.key}
              - {key: tls.crt, path: tls.crt}
          - configMap:
              name: authorities
              items:
              - {key: ca.crt, path: ca.crt}
      # Once a changed JAAS file has reached the pods, `oxkeeper reload` in each applies it.
      - name: sasl
        projected:
          defaultMode: 0440
          sources:
          - secret:
              name: "coordination-jaas"
              items:
              - {key: "jaas.conf", path: jaas.conf}
              - {key: "tools.conf", path: tools.conf}
          - secret:
              name: "coordination-keytab"
              items:
              - {key: "zookeeper.keytab", path: zookeeper.keytab}
          - configMap:
              name: "krb5"
              items:
              - {key: krb5.conf, path: krb5.conf}
      - emptyDir:
          sizeLimit: 1Gi
        name: audit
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
# Source: oxkeeper/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
    release: prometheus
spec:
  # The job is the value of the pod's label `app`: the rules look for it.
  jobLabel: app
  selector:
    matchLabels:
      app: coordination
      app.kubernetes.io/name: oxkeeper
  podMetricsEndpoints:
  - port: metrics
    path: /metrics
    interval: 30s
---
# Source: oxkeeper/templates/monitoring.yaml
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
    release: prometheus
spec:
  # Prometheus alerting rules for Oxkeeper. docs/monitoring.md explains them, and docs/operations.md has the runbooks.
  # The label `namespace` tells ensembles apart, also outside Kubernetes. A member is named by `pod`, or else by `instance`.
  groups:
  - name: zookeeper-ensemble  # as in files/rules.yaml
  - name: zookeeper-service  # as in files/rules.yaml
  # These compare the load with the limits of the server, so a large ensemble with enough capacity raises none.
  - name: zookeeper-size  # as in files/rules.yaml
