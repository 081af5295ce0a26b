# Values of the chart: docs/kubernetes/production.md says why each is as it is. A wrong value is refused by
# values.schema.json with its name.

# Names of everything come from the release's name: a release `zk` gives pods zk-0, zk-1, zk-2.
fullnameOverride: ""

# Members of the ensemble: 3 survive the loss of one, 5 of two. Not to be changed while the ensemble serves, unless
# scaling is enabled.
replicas: 3

# Members that change while clients go on: after more replicas, and before fewer, `oxkeeper members scale N` in a pod.
scaling:
  enabled: false
  firstMembers: 3        # of the first start; never changed
  passwordSecret: ""     # Secret with the key `password`: of the super user, who changes the members

image:
  repository: oxkeeper
  tag: ""            # the chart's appVersion
  digest: ""         # sha256:…; wins over the tag
  pullPolicy: IfNotPresent
  pullSecrets: []    # names

clusterDomain: ""    # what /etc/hosts of the pod says, usually cluster.local

ports:
  client: 2181
  server: 2888
  election: 3888
  metrics: 7000      # 0 closes it
  admin: 8080        # health checks

# TLS for clients and among the members. The client port stays the same one.
tls:
  # plain, accept, both or only. only: no port without TLS, and clients need a certificate. An ensemble that runs goes
  # through all of them, one `helm upgrade` and rollout each: accept understands TLS, both speaks it among the members.
  # In both of them clients may use either.
  mode: plain
  # cert-manager's Issuer or ClusterIssuer, from which the chart orders a certificate with all names. It must be an
  # authority of yours (its CA is what members trust), not a public one.
  issuerRef: {}      # {name: …, kind: ClusterIssuer}
  extraNames: []     # more names by which clients reach the ensemble
  # Or a Secret that is there: tls.crt, tls.key, ca.crt, for the names that README.md lists.
  secret: ""
  # ConfigMap with ca.crt, in place of the one above: several authorities, while one follows the other.
  trustBundle: ""

# Logins by password (DIGEST-MD5) or Kerberos. The files are mounted in /etc/zookeeper/sasl.
sasl:
  jaasSecret: ""     # Secret with the JAAS file
  jaasKey: jaas.conf # its key in that Secret
  # Key of a second JAAS file in that Secret, for commands that run in the pods. Empty: they use the first file.
  toolsJaasKey: ""
  # disabled, optional or required. Logins need the section Server. With required, the server refuses clients that do
  # not log in, and commands in the pods, such as `oxkeeper members scale`, log in with the section Client.
  clients: disabled
  # Logins between members, with the sections QuorumServer and QuorumLearner: disabled, accept, login or required.
  # A new ensemble starts with required. A running one takes one step per `helm upgrade` and rollout.
  quorum: disabled
  # Kerberos needs the image with the tag suffix -kerberos. In the JAAS file, ${pod.host} is the pod's name in DNS.
  kerberos:
    keytabSecret: ""     # Secret with a keytab for all pods, mounted as /etc/zookeeper/sasl/zookeeper.keytab
    keytabKey: zookeeper.keytab
    configMap: ""        # ConfigMap with the key krb5.conf
    quorumPrincipal: ""  # quorum.auth.kerberos.servicePrincipal, such as zkquorum/_HOST

# zoo.cfg
server:
  tickTime: 2000     # ms
  initLimit: 10      # ticks
  syncLimit: 5       # ticks
  maxClientCnxns: 60 # per client address; 0 is no limit
  minSessionTimeout: 4000   # ms
  maxSessionTimeout: 40000  # ms
  snapRetainCount: 3
  purgeInterval: 1   # hours; 0 never
  logLevel: INFO     # FATAL, ERROR, WARN, INFO, DEBUG
  logFormat: pattern # or json
  extraFlags: []     # --log_dir, --heap, --myid_offset, --whitelist, --reconfig, such as --whitelist=srvr,ruok
  properties: {}     # process properties: zookeeper.snapCount: "50000"

resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

storage:
  data: {size: 20Gi, storageClass: "", accessMode: ReadWriteOnce}
  # The transaction log on a volume of its own: each write waits for it.
  log: {enabled: true, size: 20Gi, storageClass: "", accessMode: ReadWriteOnce}
  retention: {whenDeleted: Retain, whenScaled: Retain}

probes:
  startup: {periodSeconds: 5, timeoutSeconds: 3, failureThreshold: 60}
  liveness: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
  readiness: {periodSeconds: 5, timeoutSeconds: 3, failureThreshold: 2}

minReadySeconds: 10
terminationGracePeriodSeconds: 30
preStopSleepSeconds: 3

clientService:
  type: ClusterIP
  annotations: {}

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget

# Members on nodes of their own: hard refuses two on one, soft prefers.
antiAffinity: hard
topologySpread:
  zone: ScheduleAnyway   # DoNotSchedule, or "" for none

nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []             # [{name: …, value: …}]
extraVolumes: []         # volumes of the pod: [{name: …, secret: {secretName: …}}]
extraVolumeMounts: []    # mounts of the server's container: [{name: …, mountPath: …}]

serviceAccount:
  create: true
  name: ""               # the release's name
  annotations: {}

networkPolicy:
  enabled: true
  # Who may connect to the client port: a list of NetworkPolicy peers. Empty: pods of this namespace with the label.
  clients: []
  # Who may scrape and ask for health: a list of NetworkPolicy peers. Empty: namespaces labelled
  # zookeeper-monitoring=true.
  monitoring: []
  # More NetworkPolicy egress rules, for example for a server with certificate revocation lists.
  extraEgress: []

# For the Prometheus operator: one of the two monitors, and the alerts, which look for its job.
podMonitor: {enabled: false, interval: 30s, labels: {}}
serviceMonitor: {enabled: false, interval: 30s, labels: {}}
prometheusRule: {enabled: false, labels: {}}
# For Grafana's sidecar: a ConfigMap with this label.
dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}
