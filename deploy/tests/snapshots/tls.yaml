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
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
spec:
  podSelector:
    matchLabels:
      app: zk
      app.kubernetes.io/name: oxkeeper
  policyTypes: [Ingress, Egress]
  ingress:
  # The protocol between servers knows no password: nobody else gets there.
  - from:
    - podSelector:
        matchLabels:
          app: zk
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
  # Peers. Without this rule a policy that denies the rest looks like an election that never ends.
  - to:
    - podSelector:
        matchLabels:
          app: zk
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
  name: zk-pdb
  labels:
    app: zk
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
      app: zk
      app.kubernetes.io/name: oxkeeper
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
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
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
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
spec:
  clusterIP: None
  # A name must resolve before its server is ready: servers become ready by finding each other.
  publishNotReadyAddresses: true
  selector:
    app: zk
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
  name: zk-cs
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
spec:
  type: ClusterIP
  selector:
    app: zk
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
  name: zk-metrics
  labels:
    app: zk
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
    monitoring: zk
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: zk
    app.kubernetes.io/name: oxkeeper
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
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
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
        image: oxkeeper:0.7.0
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
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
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
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
spec:
  # Prometheus alerting rules for Oxkeeper. docs/monitoring.md explains them, and docs/operations.md has the runbooks.
  # The label `namespace` tells ensembles apart, also outside Kubernetes. A member is named by `pod`, or else by `instance`.
  groups:
  - name: zookeeper-ensemble  # as in files/rules.yaml
  - name: zookeeper-service  # as in files/rules.yaml
  # These compare the load with the limits of the server, so a large ensemble with enough capacity raises none.
  - name: zookeeper-size  # as in files/rules.yaml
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
    app.kubernetes.io/version: "0.7.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.7.0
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
