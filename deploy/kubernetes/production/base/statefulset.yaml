# Do not edit: `python -m pytest deploy/tests --update` generates this file from deploy/helm/oxkeeper.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zk
  labels:
    app: zk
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
          storage: 20Gi
  - metadata:
      name: logdir
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 20Gi
