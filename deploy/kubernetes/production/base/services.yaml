# Do not edit: `python -m pytest deploy/tests --update` generates this file from deploy/helm/oxkeeper.
# The names of the servers, for each other.
apiVersion: v1
kind: Service
metadata:
  name: zk-hs
  labels:
    app: zk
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
# For clients: members that serve, no others.
apiVersion: v1
kind: Service
metadata:
  name: zk-cs
  labels:
    app: zk
spec:
  selector:
    app: zk
  ports:
  - name: client
    port: 2181
    appProtocol: tcp
---
# For monitoring. A member that is not ready is the one to look at, so it is listed too.
apiVersion: v1
kind: Service
metadata:
  name: zk-metrics
  labels:
    app: zk
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: zk
  ports:
  - name: metrics
    port: 7000
    appProtocol: http
  - name: admin
    port: 8080
    appProtocol: http
