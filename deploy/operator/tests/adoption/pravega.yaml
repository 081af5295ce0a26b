# The objects that Pravega's operator creates for a ZookeeperCluster named zk. The test fills in the
# variables, and makes that resource the owner of each object.
apiVersion: v1
kind: ConfigMap
metadata: {name: zk-configmap}
data:
  zoo.cfg: |
    4lw.commands.whitelist=cons, envi, conf, crst, srvr, stat, mntr, ruok
    dataDir=/data
    standaloneEnabled=false
    reconfigEnabled=true
    skipACL=yes
    metricsProvider.httpPort=7000
    metricsProvider.exportJvmInfo=true
    initLimit=10
    syncLimit=2
    tickTime=2000
    globalOutstandingLimit=1000
    preAllocSize=1024
    snapCount=10000
    commitLogCount=500
    snapSizeLimitInKb=4194304
    maxCnxns=0
    maxClientCnxns=60
    minSessionTimeout=4000
    maxSessionTimeout=40000
    autopurge.snapRetainCount=3
    autopurge.purgeInterval=1
    quorumListenOnAllIPs=false
    admin.serverPort=8080
    dynamicConfigFile=/data/zoo.cfg.dynamic
  env.sh: |
    DOMAIN=zk-headless.${namespace}.svc.cluster.local
    QUORUM_PORT=2888
    LEADER_PORT=3888
    CLIENT_HOST=zk-client
    CLIENT_PORT=2181
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: zk, labels: {app: zk, release: zk}}
spec:
  replicas: 3
  serviceName: zk-headless
  podManagementPolicy: OrderedReady
  selector: {matchLabels: {app: zk}}
  template:
    metadata: {labels: {app: zk, release: zk, kind: ZookeeperMember}}
    spec:
      serviceAccountName: zookeeper
      containers:
      - name: zookeeper
        image: ${image}
        command: [/bin/zookeeperStart.sh]
        resources: {requests: {cpu: 200m}}
        env:
        - name: ENVOY_SIDECAR_STATUS
          valueFrom: {fieldRef: {fieldPath: "metadata.annotations['sidecar.istio.io/status']"}}
        - {name: JVMFLAGS, value: -Xmx48m -Djute.maxbuffer=2000000}
        ports:
        - {name: client, containerPort: 2181}
        - {name: quorum, containerPort: 2888}
        - {name: leader-election, containerPort: 3888}
        - {name: metrics, containerPort: 7000}
        - {name: admin-server, containerPort: 8080}
        # Like the original's probe, this one does not need a quorum.
        readinessProbe: {tcpSocket: {port: client}, periodSeconds: 3}
        # The original's hook waits for clients to leave, so a terminating member keeps serving.
        lifecycle: {preStop: {sleep: {seconds: 5}}}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: conf, mountPath: /conf}
      volumes: [{name: conf, configMap: {name: zk-configmap}}]
  volumeClaimTemplates:
  - metadata: {name: data, labels: {app: zk, release: zk, uid: "${uid}"}}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Service
metadata: {name: zk-headless, labels: {app: zk, headless: "true"}}
spec:
  clusterIP: None
  selector: {app: zk}
  ports:
  - {name: tcp-client, port: 2181}
  - {name: tcp-quorum, port: 2888}
  - {name: tcp-leader-election, port: 3888}
  - {name: tcp-metrics, port: 7000}
  - {name: tcp-admin-server, port: 8080}
---
apiVersion: v1
kind: Service
metadata: {name: zk-client, labels: {app: zk, headless: "false"}}
spec: {selector: {app: zk}, ports: [{name: tcp-client, port: 2181}]}
---
apiVersion: v1
kind: Service
metadata: {name: zk-admin-server, labels: {app: zk, headless: "false"}}
spec: {selector: {app: zk}, ports: [{name: tcp-admin-server, port: 8080}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: zk}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: zk}}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: zookeeper}
