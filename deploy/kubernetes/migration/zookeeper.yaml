# Three servers of ZooKeeper's official image, as many run them: a number from the pod's name, probes by a shell.
# As in the Kubernetes tutorial, the pods start in order, and only a ready pod has a DNS name.
apiVersion: v1
kind: Service
metadata:
  name: zk-hs
  labels: {app: zk}
spec:
  clusterIP: None
  selector: {app: zk}
  ports:
  - {name: client, port: 2181}
  - {name: server, port: 2888}
  - {name: leader-election, port: 3888}
---
apiVersion: v1
kind: Service
metadata:
  name: zk-cs
  labels: {app: zk}
spec:
  selector: {app: zk}
  ports:
  - {name: client, port: 2181}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zk
  labels: {app: zk}
spec:
  serviceName: zk-hs
  replicas: 3
  selector:
    matchLabels: {app: zk}
  template:
    metadata:
      labels: {app: zk}
    spec:
      securityContext: {runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000}
      containers:
      - name: zookeeper
        image: zookeeper:3.9
        command:
        - bash
        - -c
        - ZOO_MY_ID=$((${HOSTNAME##*-} + 1)) exec /docker-entrypoint.sh zkServer.sh start-foreground
        env:
        - name: ZOO_4LW_COMMANDS_WHITELIST
          value: "*"
        - name: ZOO_SERVERS
          value: >-
            server.1=zk-0.zk-hs.default.svc.cluster.local:2888:3888;2181
            server.2=zk-1.zk-hs.default.svc.cluster.local:2888:3888;2181
            server.3=zk-2.zk-hs.default.svc.cluster.local:2888:3888;2181
        readinessProbe: &probe
          exec:
            command: [sh, -c, "echo ruok | nc 127.0.0.1 2181 | grep imok"]
          periodSeconds: 5
          timeoutSeconds: 5
        livenessProbe:
          <<: *probe
          initialDelaySeconds: 60
        volumeMounts:
        - {name: data, mountPath: /data, subPath: data}
        - {name: data, mountPath: /datalog, subPath: datalog}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 1Gi}
