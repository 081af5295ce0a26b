---
# Source: oxkeeper/templates/networkpolicy.yaml
# Kubelet's probes come from the pod's own node, whose traffic most network plugins always let in; with one that does not,
# add an ipBlock of the node addresses to networkPolicy.monitoring.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  podSelector:
    matchLabels:
      app: coordination
  policyTypes: [Ingress, Egress]
  ingress:
  # The protocol between servers knows no password: nobody else gets there.
  - from:
    - podSelector:
        matchLabels:
          app: coordination
    ports:
    - port: 2888
      protocol: TCP
    - port: 3888
      protocol: TCP
    # `oxkeeper status` and `oxkeeper recover` in one pod ask the other members.
    - port: 2181
      protocol: TCP
  - from:
    - namespaceSelector:
        matchLabels:
          team: data
      podSelector:
        matchLabels:
          zookeeper-client: "true"
    ports:
    - port: 2181
      protocol: TCP
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: 7000
      protocol: TCP
    - port: 8080
      protocol: TCP
  egress:
  # DNS, wherever it is: in a pod, or at an address of the node.
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  # The Kerberos KDC, wherever it is.
  - ports:
    - port: 88
      protocol: UDP
    - port: 88
      protocol: TCP
  - ports:
    - port: 80
      protocol: TCP
  # Peers. Without this rule a policy that denies the rest looks like an election that never ends.
  - to:
    - podSelector:
        matchLabels:
          app: coordination
    ports:
    - port: 2888
      protocol: TCP
    - port: 3888
      protocol: TCP
    # `oxkeeper status` and `oxkeeper recover` in one pod ask the other members.
    - port: 2181
      protocol: TCP
---
# Source: oxkeeper/templates/poddisruptionbudget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: coordination-pdb
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      app: coordination
---
# Source: oxkeeper/templates/serviceaccount.yaml
# Without rights and without a token: the servers never ask the API server.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
  annotations:
    example.com/role: none
automountServiceAccountToken: false
---
# Source: oxkeeper/templates/monitoring.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: coordination-dashboard
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
    grafana_dashboard: "1"
data:
  coordination.json: |
    {
     "title": "Oxkeeper",
     "tags": [
      "zookeeper",
      "oxkeeper"
     ],
     "schemaVersion": 39,
     "editable": true,
     "time": {
      "from": "now-1h",
      "to": "now"
     },
     "refresh": "30s",
     "templating": {
      "list": [
       {
        "name": "datasource",
        "type": "datasource",
        "query": "prometheus",
        "label": "Data source"
       },
       {
        "name": "job",
        "type": "constant",
        "query": "coordination",
        "label": "Job"
       },
       {
        "name": "namespace",
        "type": "query",
        "label": "Namespace",
        "datasource": {
         "type": "prometheus",
         "uid": "${datasource}"
        },
        "query": "label_values(quorum_size{job=\"$job\"}, namespace)",
        "includeAll": true,
        "allValue": ".*",
        "refresh": 2,
        "sort": 1
       }
      ]
     },
     "panels": [
      {
       "id": 1,
       "title": "Members up and in the quorum",
       "description": "Exactly one leader, and as many synchronized followers as there are other members.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 0,
        "y": 0
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum(up{job=\"$job\", namespace=~\"$namespace\"})",
         "legendFormat": "up"
        },
        {
         "refId": "B",
         "expr": "max(quorum_size{job=\"$job\", namespace=~\"$namespace\"})",
         "legendFormat": "voting members"
        },
        {
         "refId": "C",
         "expr": "count(leader_uptime{job=\"$job\", namespace=~\"$namespace\"} > 0) or vector(0)",
         "legendFormat": "leaders"
        },
        {
         "refId": "D",
         "expr": "max(synced_followers{job=\"$job\", namespace=~\"$namespace\"})",
         "legendFormat": "synchronized followers"
        }
       ]
      },
      {
       "id": 2,
       "title": "Write latency",
       "description": "The time from a request to its reply, for the clients of each server.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 8,
        "y": 0
       },
       "fieldConfig": {
        "defaults": {
         "unit": "s",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "histogram_quantile(0.5, sum by (pod, le) (rate(write_latency_seconds_bucket{job=\"$job\", namespace=~\"$namespace\"}[5m])))",
         "legendFormat": "{{pod}} half"
        },
        {
         "refId": "B",
         "expr": "histogram_quantile(0.99, sum by (pod, le) (rate(write_latency_seconds_bucket{job=\"$job\", namespace=~\"$namespace\"}[5m])))",
         "legendFormat": "{{pod}} 99 %"
        }
       ]
      },
      {
       "id": 3,
       "title": "Read latency",
       "description": "A read also waits for earlier writes of its session.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 16,
        "y": 0
       },
       "fieldConfig": {
        "defaults": {
         "unit": "s",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "histogram_quantile(0.5, sum by (pod, le) (rate(read_latency_seconds_bucket{job=\"$job\", namespace=~\"$namespace\"}[5m])))",
         "legendFormat": "{{pod}} half"
        },
        {
         "refId": "B",
         "expr": "histogram_quantile(0.99, sum by (pod, le) (rate(read_latency_seconds_bucket{job=\"$job\", namespace=~\"$namespace\"}[5m])))",
         "legendFormat": "{{pod}} 99 %"
        }
       ]
      },
      {
       "id": 4,
       "title": "Fsync latency of the transaction log",
       "description": "Every write waits for an fsync on a majority of the members.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 0,
        "y": 8
       },
       "fieldConfig": {
        "defaults": {
         "unit": "s",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "histogram_quantile(0.5, sum by (pod, le) (rate(fsync_seconds_bucket{job=\"$job\", namespace=~\"$namespace\"}[5m])))",
         "legendFormat": "{{pod}} half"
        },
        {
         "refId": "B",
         "expr": "histogram_quantile(0.99, sum by (pod, le) (rate(fsync_seconds_bucket{job=\"$job\", namespace=~\"$namespace\"}[5m])))",
         "legendFormat": "{{pod}} 99 %"
        }
       ]
      },
      {
       "id": 5,
       "title": "Transactions",
       "description": "Proposed by the leader, and committed.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 8,
        "y": 8
       },
       "fieldConfig": {
        "defaults": {
         "unit": "ops",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "rate(proposal_count{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(proposal_count_total{job=\"$job\", namespace=~\"$namespace\"}[1m])",
         "legendFormat": "{{pod}} proposed"
        },
        {
         "refId": "B",
         "expr": "rate(commit_count{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(commit_count_total{job=\"$job\", namespace=~\"$namespace\"}[1m])",
         "legendFormat": "{{pod}} committed"
        }
       ]
      },
      {
       "id": 6,
       "title": "Operations",
       "description": "Client requests per second, summed over all servers.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 16,
        "y": 8
       },
       "fieldConfig": {
        "defaults": {
         "unit": "ops",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum(rate(op_count_get_data{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(op_count_get_data_total{job=\"$job\", namespace=~\"$namespace\"}[1m]))",
         "legendFormat": "get_data"
        },
        {
         "refId": "B",
         "expr": "sum(rate(op_count_exists{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(op_count_exists_total{job=\"$job\", namespace=~\"$namespace\"}[1m]))",
         "legendFormat": "exists"
        },
        {
         "refId": "C",
         "expr": "sum(rate(op_count_get_children{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(op_count_get_children_total{job=\"$job\", namespace=~\"$namespace\"}[1m]))",
         "legendFormat": "get_children"
        },
        {
         "refId": "D",
         "expr": "sum(rate(op_count_create{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(op_count_create_total{job=\"$job\", namespace=~\"$namespace\"}[1m]))",
         "legendFormat": "create"
        },
        {
         "refId": "E",
         "expr": "sum(rate(op_count_set_data{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(op_count_set_data_total{job=\"$job\", namespace=~\"$namespace\"}[1m]))",
         "legendFormat": "set_data"
        },
        {
         "refId": "F",
         "expr": "sum(rate(op_count_delete{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(op_count_delete_total{job=\"$job\", namespace=~\"$namespace\"}[1m]))",
         "legendFormat": "delete"
        },
        {
         "refId": "G",
         "expr": "sum(rate(op_count_multi{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(op_count_multi_total{job=\"$job\", namespace=~\"$namespace\"}[1m]))",
         "legendFormat": "multi"
        },
        {
         "refId": "H",
         "expr": "sum(rate(op_count_sync{job=\"$job\", namespace=~\"$namespace\"}[1m]) or rate(op_count_sync_total{job=\"$job\", namespace=~\"$namespace\"}[1m]))",
         "legendFormat": "sync"
        }
       ]
      },
      {
       "id": 7,
       "title": "Most used top-level paths",
       "description": "Bytes read from them, and written.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 0,
        "y": 16
       },
       "fieldConfig": {
        "defaults": {
         "unit": "Bps",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "topk(5, sum by (key) (rate(read_per_namespace_sum{job=\"$job\", namespace=~\"$namespace\"}[5m])))",
         "legendFormat": "/{{key}} read"
        },
        {
         "refId": "B",
         "expr": "topk(5, max by (key) (rate(write_per_namespace_sum{job=\"$job\", namespace=~\"$namespace\"}[5m])))",
         "legendFormat": "/{{key}} written"
        }
       ]
      },
      {
       "id": 8,
       "title": "Outstanding requests",
       "description": "The requests in progress on each server, and the proposals that each member has not yet acknowledged to the leader.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 8,
        "y": 16
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "outstanding_requests{job=\"$job\", namespace=~\"$namespace\"}",
         "legendFormat": "{{pod}}"
        },
        {
         "refId": "B",
         "expr": "learner_lag{job=\"$job\", namespace=~\"$namespace\"}",
         "legendFormat": "server {{key}} behind"
        }
       ]
      },
      {
       "id": 9,
       "title": "Connections and sessions",
       "description": "",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 16,
        "y": 16
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "num_alive_connections{job=\"$job\", namespace=~\"$namespace\"}",
         "legendFormat": "{{pod}} connections"
        },
        {
         "refId": "B",
         "expr": "max(global_sessions{job=\"$job\", namespace=~\"$namespace\"})",
         "legendFormat": "sessions"
        }
       ]
      },
      {
       "id": 10,
       "title": "Znodes, ephemerals, watches",
       "description": "",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 0,
        "y": 24
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "max(znode_count{job=\"$job\", namespace=~\"$namespace\"})",
         "legendFormat": "znodes"
        },
        {
         "refId": "B",
         "expr": "max(ephemerals_count{job=\"$job\", namespace=~\"$namespace\"})",
         "legendFormat": "ephemerals"
        },
        {
         "refId": "C",
         "expr": "sum(watch_count{job=\"$job\", namespace=~\"$namespace\"})",
         "legendFormat": "watches"
        }
       ]
      },
      {
       "id": 11,
       "title": "Data",
       "description": "Paths and data of all znodes.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 8,
        "y": 24
       },
       "fieldConfig": {
        "defaults": {
         "unit": "bytes",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "max(approximate_data_size{job=\"$job\", namespace=~\"$namespace\"})",
         "legendFormat": "data"
        }
       ]
      },
      {
       "id": 12,
       "title": "Elections",
       "description": "Normal while members are replaced.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 16,
        "y": 24
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "increase(election_time_count{job=\"$job\", namespace=~\"$namespace\"}[5m])",
         "legendFormat": "{{pod}} elections"
        },
        {
         "refId": "B",
         "expr": "increase(looking_count{job=\"$job\", namespace=~\"$namespace\"}[5m]) or increase(looking_count_total{job=\"$job\", namespace=~\"$namespace\"}[5m])",
         "legendFormat": "{{pod}} looked for a leader"
        }
       ]
      },
      {
       "id": 13,
       "title": "CPU",
       "description": "",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 0,
        "y": 32
       },
       "fieldConfig": {
        "defaults": {
         "unit": "percentunit",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "rate(process_cpu_seconds_total{job=\"$job\", namespace=~\"$namespace\"}[1m])",
         "legendFormat": "{{pod}}"
        }
       ]
      },
      {
       "id": 14,
       "title": "Memory",
       "description": "Resident memory, and its limit.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 8,
        "y": 32
       },
       "fieldConfig": {
        "defaults": {
         "unit": "bytes",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "process_resident_memory_bytes{job=\"$job\", namespace=~\"$namespace\"}",
         "legendFormat": "{{pod}}"
        },
        {
         "refId": "B",
         "expr": "jvm_memory_bytes_max{job=\"$job\", namespace=~\"$namespace\"}",
         "legendFormat": "{{pod}} limit"
        }
       ]
      },
      {
       "id": 15,
       "title": "Open files and connections",
       "description": "",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 16,
        "y": 32
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "process_open_fds{job=\"$job\", namespace=~\"$namespace\"}",
         "legendFormat": "{{pod}}"
        },
        {
         "refId": "B",
         "expr": "process_max_fds{job=\"$job\", namespace=~\"$namespace\"}",
         "legendFormat": "{{pod}} limit"
        }
       ]
      },
      {
       "id": 16,
       "title": "Free space on the volumes",
       "description": "Reported by the kubelet.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 0,
        "y": 40
       },
       "fieldConfig": {
        "defaults": {
         "unit": "percentunit",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "kubelet_volume_stats_available_bytes{namespace=~\"$namespace\", persistentvolumeclaim=~\"(datadir|logdir)-$job-[0-9]+\"} / kubelet_volume_stats_capacity_bytes",
         "legendFormat": "{{persistentvolumeclaim}}"
        }
       ]
      },
      {
       "id": 17,
       "title": "Age of the backup",
       "description": "The time since the last moment that each member knows to be restorable.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 8,
        "y": 40
       },
       "fieldConfig": {
        "defaults": {
         "unit": "s",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "time() - (backup_last_upload_timestamp_seconds{job=\"$job\", namespace=~\"$namespace\"} > 0)",
         "legendFormat": "{{pod}}"
        }
       ]
      },
      {
       "id": 18,
       "title": "Problems of the backup",
       "description": "The number of members that report each problem.",
       "type": "timeseries",
       "datasource": {
        "type": "prometheus",
        "uid": "${datasource}"
       },
       "gridPos": {
        "h": 8,
        "w": 8,
        "x": 16,
        "y": 40
       },
       "fieldConfig": {
        "defaults": {
         "unit": "short",
         "custom": {
          "fillOpacity": 5
         }
        },
        "overrides": []
       },
       "options": {
        "legend": {
         "displayMode": "list",
         "placement": "bottom"
        },
        "tooltip": {
         "mode": "multi"
        }
       },
       "targets": [
        {
         "refId": "A",
         "expr": "sum by (key) (backup_problem{job=\"$job\", namespace=~\"$namespace\"})",
         "legendFormat": "{{key}}"
        }
       ]
      }
     ]
    }
---
# Source: oxkeeper/templates/podcount.yaml
# A pod that has lost its volumes learns here how many other pods may hold the data, even while they have no DNS record.
# A flag or a variable would restart all pods whenever the number changes.
apiVersion: v1
kind: ConfigMap
metadata:
  name: coordination-pod-count
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
data:
  count: "5"
---
# Source: oxkeeper/templates/services.yaml
# The names of the servers, for each other.
apiVersion: v1
kind: Service
metadata:
  name: coordination-hs
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  clusterIP: None
  # A name must resolve before its server is ready: servers become ready by finding each other.
  publishNotReadyAddresses: true
  selector:
    app: coordination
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
# Source: oxkeeper/templates/services.yaml
# For clients: members that serve, no others.
apiVersion: v1
kind: Service
metadata:
  name: coordination-cs
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
  annotations:
    example.com/internal: "true"
spec:
  type: LoadBalancer
  selector:
    app: coordination
  ports:
  - name: client
    port: 2181
    appProtocol: tcp
---
# Source: oxkeeper/templates/services.yaml
# For monitoring. A member that is not ready is the one to look at, so it is listed too.
apiVersion: v1
kind: Service
metadata:
  name: coordination-metrics
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
    monitoring: coordination
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: coordination
  ports:
  - name: metrics
    port: 7000
    appProtocol: http
  - name: admin
    port: 8080
    appProtocol: http
---
# Source: oxkeeper/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
spec:
  serviceName: coordination-hs
  # After more, and before fewer: oxkeeper members scale N, in a pod.
  replicas: 5
  # All at once: a member is ready when there is a quorum, so the first alone would wait for ever.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy:
    type: RollingUpdate
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app: coordination
  template:
    metadata:
      labels:
        app: coordination
        app.kubernetes.io/name: oxkeeper
        app.kubernetes.io/instance: zk
        team: infra
      annotations:
        example.com/owner: infra
    spec:
      serviceAccountName: coordination
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: coordination
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        maxSkew: 1
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels:
            app: coordination
      nodeSelector:
        disk: ssd
      tolerations:
      - effect: NoSchedule
        key: dedicated
        operator: Equal
        value: coordination
      containers:
      - name: kubernetes-zookeeper
        image: oxkeeper:0.2.0
        imagePullPolicy: IfNotPresent
        command:
        - start-zookeeper
        - --servers=3
        - --reconfig=true
        - --data_dir=/var/lib/zookeeper/data
        - --data_log_dir=/var/lib/zookeeper-log
        - --conf_dir=/opt/zookeeper/conf
        - --client_port=2181
        - --election_port=3888
        - --server_port=2888
        - --admin_port=8080
        - --metrics_port=7000
        - --tick_time=2000
        - --init_limit=10
        - --sync_limit=5
        - --max_client_cnxns=60
        - --snap_retain_count=3
        - --purge_interval=1
        - --max_session_timeout=40000
        - --min_session_timeout=4000
        - --log_level=INFO
        - --log_format=pattern
        - --cluster_domain=cluster.local
        - --tls=both
        - --quorum_sasl=required
        - --quorum_principal=zkquorum/coordination-0.coordination-hs.default.svc.cluster.local
        - "--whitelist=srvr,ruok,mntr"
        env:
        - name: ZK_SUPER_PASSWORD
          valueFrom:
            secretKeyRef:
              name: zk-super
              key: password
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: SERVER_JVMFLAGS
          value: "-Djava.security.auth.login.config=/etc/zookeeper/sasl/jaas.conf -Djava.security.krb5.conf=/etc/zookeeper/sasl/krb5.conf -Dpod.host=$(POD_NAME).coordination-hs.default.svc.cluster.local -Dzookeeper.authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider -Dzookeeper.sasl.serverconfig=Server -Dzookeeper.sessionRequireClientSASLAuth=true"
        - name: CLIENT_JVMFLAGS
          value: "-Djava.security.auth.login.config=/etc/zookeeper/sasl/tools.conf"
        - name: KRB5RCACHEDIR
          value: "/tmp"
        - name: KRB5_CONFIG
          value: "/etc/zookeeper/sasl/krb5.conf"
        - name: OXKEEPER_CONNECT
          value: "$(POD_NAME).coordination-hs.default.svc.cluster.local:2181"
        - name: OXKEEPER_JAAS
          value: "/etc/zookeeper/sasl/tools.conf"
        - name: OXKEEPER_POD_COUNT_FILE
          value: "/etc/oxkeeper-pods/count"
        - name: TZ
          value: UTC
        ports:
        - name: client
          containerPort: 2181
        - name: server
          containerPort: 2888
        - name: leader-election
          containerPort: 3888
        - name: metrics
          containerPort: 7000
        - name: admin
          containerPort: 8080
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 500m
            memory: 1Gi
        # Until the process answers; it does so before the database is loaded.
        startupProbe:
          httpGet: {port: admin, path: /livez}
          failureThreshold: 60
          periodSeconds: 5
          timeoutSeconds: 3
        # Never the quorum: its loss would restart all members, and keep them from recovering.
        livenessProbe:
          httpGet: {port: admin, path: /livez}
          failureThreshold: 6
          periodSeconds: 10
          timeoutSeconds: 5
        # In a quorum and synchronized: what clients need, and what a drain and an update must wait for.
        readinessProbe:
          httpGet: {port: admin, path: /readyz}
          failureThreshold: 2
          periodSeconds: 5
          timeoutSeconds: 3
        lifecycle:
          preStop:
            # The time that Services need to leave this member out.
            sleep:
              seconds: 3
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: datadir
          mountPath: /var/lib/zookeeper
        - name: logdir
          mountPath: /var/lib/zookeeper-log
        - name: conf
          mountPath: /opt/zookeeper/conf
        - name: tmp
          mountPath: /tmp
        - name: oxkeeper-pod-count
          mountPath: /etc/oxkeeper-pods
          readOnly: true
        - name: tls
          mountPath: /etc/zookeeper/tls
          readOnly: true
        - name: sasl
          mountPath: /etc/zookeeper/sasl
          readOnly: true
        - mountPath: /var/log/zookeeper
          name: audit
      volumes:
      # Generated at each start.
      - name: conf
        emptyDir:
          sizeLimit: 1Mi
      - name: tmp
        emptyDir:
          sizeLimit: 16Mi
      - name: oxkeeper-pod-count
        configMap:
          name: coordination-pod-count
      # Members take over what changes in it; no restart.
      - name: tls
        projected:
          defaultMode: 0440
          sources:
          - secret:
              name: coordination-certificate
              items:
              - {key: tls.key, path: tls.key}
              - {key: tls.crt, path: tls.crt}
          - configMap:
              name: authorities
              items:
              - {key: ca.crt, path: ca.crt}
      # The server reads the JAAS file when it starts: restart the pods after changing it.
      - name: sasl
        projected:
          defaultMode: 0440
          sources:
          - secret:
              name: "coordination-jaas"
              items:
              - {key: "jaas.conf", path: jaas.conf}
              - {key: "tools.conf", path: tools.conf}
          - secret:
              name: "coordination-keytab"
              items:
              - {key: "zookeeper.keytab", path: zookeeper.keytab}
          - configMap:
              name: "krb5"
              items:
              - {key: krb5.conf, path: krb5.conf}
      - emptyDir:
          sizeLimit: 1Gi
        name: audit
  volumeClaimTemplates:
  - metadata:
      name: datadir
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 20Gi
  - metadata:
      name: logdir
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests:
          storage: 20Gi
---
# Source: oxkeeper/templates/monitoring.yaml
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
    release: prometheus
spec:
  # The job is the value of the pod's label `app`: the rules look for it.
  jobLabel: app
  selector:
    matchLabels:
      app: coordination
  podMetricsEndpoints:
  - port: metrics
    path: /metrics
    interval: 30s
---
# Source: oxkeeper/templates/monitoring.yaml
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: coordination
  labels:
    app: coordination
    app.kubernetes.io/name: oxkeeper
    app.kubernetes.io/instance: zk
    app.kubernetes.io/version: "0.2.0"
    app.kubernetes.io/managed-by: Helm
    helm.sh/chart: oxkeeper-0.2.0
    release: prometheus
spec:
  # Prometheus alerting rules for Oxkeeper. docs/monitoring.md explains them, and docs/operations.md has the runbooks.
  # The label `namespace` tells ensembles apart, also outside Kubernetes. A member is named by `pod`, or else by `instance`.
  groups:
  - name: zookeeper-ensemble  # as in files/rules.yaml
  - name: zookeeper-service  # as in files/rules.yaml
  # These compare the load with the limits of the server, so a large ensemble with enough capacity raises none.
  - name: zookeeper-size  # as in files/rules.yaml
