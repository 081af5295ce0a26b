# A release with the names, labels, ports, variables and directories of Bitnami's chart. The test fills
# in the namespace and the image, and installs it with Helm.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zk
  labels: &labels {app.kubernetes.io/name: zookeeper, app.kubernetes.io/instance: zk, app.kubernetes.io/component: zookeeper}
spec:
  replicas: 3
  serviceName: zk-headless
  podManagementPolicy: Parallel
  selector: {matchLabels: *labels}
  template:
    metadata: {labels: *labels}
    spec:
      serviceAccountName: zk
      securityContext: {fsGroup: 1001, fsGroupChangePolicy: Always}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 1
            podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: *labels}}
      containers:
      - name: zookeeper
        image: ${image}
        command: [/scripts/setup.sh]
        securityContext: {runAsUser: 1001, runAsGroup: 1001, runAsNonRoot: true, readOnlyRootFilesystem: true}
        resources: {requests: {cpu: 200m, memory: 64Mi}}
        env:
        - {name: BITNAMI_DEBUG, value: "false"}
        - {name: ZOO_DATA_LOG_DIR, value: ""}
        - {name: ZOO_PORT_NUMBER, value: "2181"}
        - {name: ZOO_TICK_TIME, value: "2000"}
        - {name: ZOO_INIT_LIMIT, value: "10"}
        - {name: ZOO_SYNC_LIMIT, value: "5"}
        - {name: ZOO_PRE_ALLOC_SIZE, value: "1024"}
        - {name: ZOO_MAX_CLIENT_CNXNS, value: "200"}
        - {name: ZOO_4LW_COMMANDS_WHITELIST, value: "srvr, mntr, ruok"}
        - {name: ZOO_LISTEN_ALLIPS_ENABLED, value: "no"}
        - {name: ZOO_MAX_SESSION_TIMEOUT, value: "60000"}
        # The ids start at 11, as with the value minServerId.
        - name: ZOO_SERVERS
          value: >-
            zk-0.zk-headless.${namespace}.svc.cluster.local:2888:3888::11
            zk-1.zk-headless.${namespace}.svc.cluster.local:2888:3888::12
            zk-2.zk-headless.${namespace}.svc.cluster.local:2888:3888::13
        - {name: ZOO_ENABLE_AUTH, value: "no"}
        - {name: ZOO_ENABLE_QUORUM_AUTH, value: "no"}
        - {name: ZOO_HEAP_SIZE, value: "64"}
        - {name: ZOO_LOG_LEVEL, value: INFO}
        - {name: ALLOW_ANONYMOUS_LOGIN, value: "yes"}
        - {name: ZOO_ENABLE_PROMETHEUS_METRICS, value: "yes"}
        - {name: ZOO_PROMETHEUS_METRICS_PORT_NUMBER, value: "9141"}
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        ports:
        - {name: client, containerPort: 2181}
        - {name: follower, containerPort: 2888}
        - {name: election, containerPort: 3888}
        - {name: metrics, containerPort: 9141}
        # Like the original's probe, this one does not need a quorum.
        readinessProbe: {tcpSocket: {port: client}, periodSeconds: 3}
        volumeMounts:
        - {name: empty-dir, mountPath: /tmp, subPath: tmp-dir}
        - {name: empty-dir, mountPath: /opt/bitnami/zookeeper/conf, subPath: app-conf-dir}
        - {name: scripts, mountPath: /scripts/setup.sh, subPath: setup.sh}
        - {name: data, mountPath: /bitnami/zookeeper}
      volumes:
      - {name: empty-dir, emptyDir: {}}
      - {name: scripts, configMap: {name: zk-scripts, defaultMode: 0755}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: zk-scripts
  labels: {app.kubernetes.io/name: zookeeper, app.kubernetes.io/instance: zk, app.kubernetes.io/component: zookeeper}
data:
  setup.sh: |
    #!/bin/bash
    set -e
    conf=/opt/bitnami/zookeeper/conf data=/bitnami/zookeeper/data
    mkdir -p $data
    echo $((${POD_NAME##*-} + 11)) > $data/myid
    printf '%s\n' dataDir=$data clientPort=$ZOO_PORT_NUMBER tickTime=$ZOO_TICK_TIME \
      initLimit=$ZOO_INIT_LIMIT syncLimit=$ZOO_SYNC_LIMIT preAllocSize=$ZOO_PRE_ALLOC_SIZE \
      maxClientCnxns=$ZOO_MAX_CLIENT_CNXNS maxSessionTimeout=$ZOO_MAX_SESSION_TIMEOUT \
      "4lw.commands.whitelist=$ZOO_4LW_COMMANDS_WHITELIST" > $conf/zoo.cfg
    for server in $ZOO_SERVERS; do
      echo "server.${server##*::}=${server%::*};$ZOO_PORT_NUMBER"
    done >> $conf/zoo.cfg
    echo '<configuration><appender name="out" class="ch.qos.logback.core.ConsoleAppender">
      <encoder><pattern>%d %p %m%n</pattern></encoder></appender>
      <root level="${ZOO_LOG_LEVEL}"><appender-ref ref="out"/></root></configuration>' > $conf/logback.xml
    JVMFLAGS=-Dlogback.configurationFile=$conf/logback.xml exec run-apache 3.9.7 $conf
---
apiVersion: v1
kind: Service
metadata:
  name: zk
  labels: &labels {app.kubernetes.io/name: zookeeper, app.kubernetes.io/instance: zk, app.kubernetes.io/component: zookeeper}
spec:
  type: NodePort
  selector: *labels
  ports:
  - {name: tcp-client, port: 2181, targetPort: client}
  - {name: tcp-follower, port: 2888, targetPort: follower}
  - {name: tcp-election, port: 3888, targetPort: election}
---
apiVersion: v1
kind: Service
metadata:
  name: zk-headless
  labels: &labels {app.kubernetes.io/name: zookeeper, app.kubernetes.io/instance: zk, app.kubernetes.io/component: zookeeper}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: *labels
  ports:
  - {name: tcp-client, port: 2181, targetPort: client}
  - {name: tcp-follower, port: 2888, targetPort: follower}
  - {name: tcp-election, port: 3888, targetPort: election}
---
apiVersion: v1
kind: Service
metadata: {name: zk-metrics}
spec:
  selector: {app.kubernetes.io/name: zookeeper, app.kubernetes.io/instance: zk, app.kubernetes.io/component: zookeeper}
  ports: [{name: http-metrics, port: 9141, targetPort: metrics}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: zk
  labels: &labels {app.kubernetes.io/name: zookeeper, app.kubernetes.io/instance: zk, app.kubernetes.io/component: zookeeper}
spec: {minAvailable: 2, selector: {matchLabels: *labels}}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: zk
  labels: &labels {app.kubernetes.io/name: zookeeper, app.kubernetes.io/instance: zk, app.kubernetes.io/component: zookeeper}
spec:
  podSelector: {matchLabels: *labels}
  ingress:
  - ports: [{port: 2181}, {port: 9141}]
  - ports: [{port: 2888}, {port: 3888}]
    from: [{podSelector: {matchLabels: *labels}}]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zk
  labels: {app.kubernetes.io/name: zookeeper, app.kubernetes.io/instance: zk, app.kubernetes.io/component: zookeeper}
automountServiceAccountToken: false
