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
  - name: admin
    port: 8080
    appProtocol: http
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
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              labelSelector:
                matchLabels:
                  app: zk
              topologyKey: kubernetes.io/hostname
      containers:
      - name: kubernetes-zookeeper
        image: oxkeeper:0.7.0
        imagePullPolicy: IfNotPresent
        command:
        - start-zookeeper
        - --servers=3
        - --data_dir=/var/lib/zookeeper/data
        - --data_log_dir=/var/lib/zookeeper/log
        - --conf_dir=/opt/zookeeper/conf
        - --client_port=2181
        - --election_port=3888
        - --server_port=2888
        - --admin_port=8080
        - --metrics_port=0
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
        ports:
        - name: client
          containerPort: 2181
        - name: server
          containerPort: 2888
        - name: leader-election
          containerPort: 3888
        - name: admin
          containerPort: 8080
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 100m
            memory: 256Mi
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
        - name: conf
          mountPath: /opt/zookeeper/conf
        - name: tmp
          mountPath: /tmp
      volumes:
      # Generated at each start.
      - name: conf
        emptyDir:
          sizeLimit: 1Mi
      - name: tmp
        emptyDir:
          sizeLimit: 16Mi
  volumeClaimTemplates:
  - metadata:
      name: datadir
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 5Gi
---
# Source: oxkeeper/templates/monitoring.yaml
---
