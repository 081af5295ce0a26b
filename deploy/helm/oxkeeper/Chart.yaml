apiVersion: v2
name: oxkeeper
description: A coordination server compatible with Apache ZooKeeper, as an ensemble on Kubernetes
type: application
version: 0.7.0
appVersion: 0.7.0
kubeVersion: ">=1.30.0-0"
keywords: [zookeeper, coordination, consensus]
icon: data:image/svg+xml;base64,PHN2ZyB4bWxucz0iaHR0cDovL3d3dy53My5vcmcvMjAwMC9zdmciIHZpZXdCb3g9IjAgMCAxNiAxNiI+PGNpcmNsZSBjeD0iOCIgY3k9IjgiIHI9IjciLz48L3N2Zz4=
annotations:
  licenses: Apache-2.0
