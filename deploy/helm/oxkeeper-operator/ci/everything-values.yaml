# Two operators for two namespaces, with every optional object.
image:
  pullSecrets: [registry]
replicas: 2
watchNamespaces: [search, queues]
deletionProtection: {enabled: true}
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: dedicated, operator: Exists}]
priorityClassName: high
podAnnotations: {team: storage}
podLabels: {team: storage}
extraEnv: [{name: RUST_LOG, value: debug}]
podMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
