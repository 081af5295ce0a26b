{{/* The operator's permissions in each namespace that it watches. */}}
{{- define "oxkeeper-operator.clusterRules" }}
# The operator reads its resources and writes their status. It cannot change a spec.
- apiGroups: [oxkeeper.internal]
  resources: [oxkeeperclusters, oxkeepertasks, oxkeeperznodes]
  verbs: [get, list, watch]
- apiGroups: [oxkeeper.internal]
  resources: [oxkeeperclusters/status, oxkeepertasks/status, oxkeeperznodes/status]
  verbs: [update]
# An annotation tells a task from its restored copy. The spec of a task is immutable.
- apiGroups: [oxkeeper.internal]
  resources: [oxkeepertasks]
  verbs: [patch]
# Some clusters require this for owner references. The operator sets no finalizers.
- apiGroups: [oxkeeper.internal]
  resources: [oxkeeperclusters/finalizers, oxkeeperznodes/finalizers]
  verbs: [update]
- apiGroups: [apps]
  resources: [statefulsets]
  verbs: [get, list, watch, create, update, patch, delete]
# A revision shows whether a pod was made from an edited template, and a slice whether a Service leads to the members.
- apiGroups: [apps]
  resources: [controllerrevisions]
  verbs: [get]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list]
# An annotation makes a waiting pod see a new members file at once.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch, patch, delete]
- apiGroups: [""]
  resources: [pods/eviction]
  verbs: [create]
{{- if .Values.rbac.exec }}
# A command runs over a WebSocket, which starts with a GET request.
- apiGroups: [""]
  resources: [pods/exec]
  verbs: [get, create]
{{- else }}
# Before an ensemble is founded, a short-lived pod lists its backup.
- apiGroups: [""]
  resources: [pods]
  verbs: [create]
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
{{- end }}
# Only a replaceVolume task deletes claims.
- apiGroups: [""]
  resources: [persistentvolumeclaims]
  verbs: [get, list, patch, delete]
# The operator reads certificates and logins by name, and creates the super user's password.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, create]
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get, create, update, patch, delete]
- apiGroups: [events.k8s.io]
  resources: [events]
  verbs: [create]
# The remaining objects are applied, and deleted when the spec turns them off. Adoption lists two of the kinds.
- apiGroups: [""]
  resources: [services]
  verbs: [get, list, create, patch, delete]
- apiGroups: [""]
  resources: [serviceaccounts]
  verbs: [get, create, patch, delete]
- apiGroups: [policy]
  resources: [poddisruptionbudgets]
  verbs: [get, list, create, patch, delete]
- apiGroups: [networking.k8s.io]
  resources: [networkpolicies]
  verbs: [get, create, patch, delete]
- apiGroups: [apps]
  resources: [deployments]
  verbs: [get, create, patch, delete]
- apiGroups: [batch]
  resources: [cronjobs]
  verbs: [get, create, patch, delete]
- apiGroups: [cert-manager.io]
  resources: [certificates]
  verbs: [get, create, patch, delete]
- apiGroups: [monitoring.coreos.com]
  resources: [podmonitors, servicemonitors, prometheusrules]
  verbs: [get, create, patch, delete]
{{- end }}

{{/* The operator's permissions in its own namespace. */}}
{{- define "oxkeeper-operator.leaseRules" }}
# Kubernetes cannot limit the creation of objects to one name.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [{{ include "oxkeeper-operator.name" . }}]
  verbs: [get, update]
{{- end }}
