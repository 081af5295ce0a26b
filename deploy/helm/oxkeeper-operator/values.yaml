# The chart's default values. Helm checks your values against values.schema.json.

image:
  repository: oxkeeper-operator
  tag: ""            # The default is the chart's appVersion.
  digest: ""         # sha256:… It takes precedence over the tag.
  pullPolicy: IfNotPresent
  pullSecrets: []    # The names of Secrets.

# One operator leads, and the others wait to take over. The ensembles keep serving while none runs.
replicas: 1

# The namespaces whose resources the operator manages. Each must exist, and gets a Role. The default is the namespace
# of the release.
watchNamespaces: []
# Manages all namespaces instead, with a ClusterRole.
clusterWide: false

rbac:
  # Lets the operator run commands in pods. Scaling and the tasks recover and snapshot need that.
  exec: true

# A ValidatingAdmissionPolicy that refuses to delete an OxkeeperCluster in the watched namespaces, unless the cluster has
# the annotation oxkeeper.internal/allow-deletion=true. It does not prevent the deletion of a namespace.
deletionProtection:
  enabled: false

resources:
  requests: {cpu: 100m, memory: 64Mi}
  limits: {memory: 256Mi}

# On OpenShift, which assigns the ids itself, the id 1000 is left out.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  seccompProfile: {type: RuntimeDefault}

nodeSelector: {}
tolerations: []
affinity: {}         # The default prefers a different node for each replica.
priorityClassName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []         # [{name: RUST_LOG, value: debug}]

# These need the Prometheus operator. The alerts need the PodMonitor.
podMonitor: {enabled: false, interval: 30s, labels: {}}
prometheusRule: {enabled: false, labels: {}}
