# Every option once; production-values.yaml has what excludes one of them.
fullnameOverride: coordination
clusterDomain: cluster.local
replicas: 5
scaling: {enabled: true, firstMembers: 3, passwordSecret: zk-super}
tls: {mode: both, secret: coordination-certificate, trustBundle: authorities}
podMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
dashboard: {enabled: true}
clientService: {type: LoadBalancer, annotations: {example.com/internal: "true"}}
networkPolicy:
  clients:
  - namespaceSelector: {matchLabels: {team: data}}
    podSelector: {matchLabels: {zookeeper-client: "true"}}
  monitoring:
  - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}
  extraEgress:
  - ports: [{port: 80, protocol: TCP}]
nodeSelector: {disk: ssd}
tolerations:
- {key: dedicated, operator: Equal, value: coordination, effect: NoSchedule}
podLabels: {team: infra}
podAnnotations: {example.com/owner: infra}
extraEnv:
- {name: TZ, value: UTC}
extraVolumes:
- {name: audit, emptyDir: {sizeLimit: 1Gi}}
extraVolumeMounts:
- {name: audit, mountPath: /var/log/zookeeper}
sasl:
  jaasSecret: coordination-jaas
  toolsJaasKey: tools.conf
  clients: required
  quorum: required
  kerberos:
    keytabSecret: coordination-keytab
    configMap: krb5
    quorumPrincipal: zkquorum/coordination-0.coordination-hs.default.svc.cluster.local
serviceAccount: {annotations: {example.com/role: none}}
server: {extraFlags: ["--whitelist=srvr,ruok,mntr"]}
