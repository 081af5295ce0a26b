# Prometheus alerting rules for the Oxkeeper operator. The chart's README.md explains them.
# The rules drop the labels `reason` and `pod`, because a change of either would restart an alert's waiting time.
groups:
- name: oxkeeper-operator
  rules:
  - alert: OxkeeperOperatorNoLeader
    expr: absent(oxkeeper_operator_leader{job="oxkeeper-operator"}) or max by (job) (oxkeeper_operator_leader{job="oxkeeper-operator"}) == 0
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: No pod of the operator {{ $labels.job }} leads, or none can be scraped.
      description: The ensembles keep serving, but changes wait, statuses are stale, and the operator's other alerts cannot fire. Read the events and logs of its pods.
  - alert: OxkeeperOperatorWatchErrors
    expr: sum by (job) (increase(oxkeeper_operator_watch_errors_total{job="oxkeeper-operator"}[5m])) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: The operator {{ $labels.job }} cannot watch its resources.
      description: It may not notice new clusters. Its log says whether a permission or a resource definition is missing.
  - alert: OxkeeperOperatorReconcileErrors
    expr: sum by (job, cluster_namespace, cluster_name) (increase(oxkeeper_operator_reconcile_errors_total{job="oxkeeper-operator"}[5m])) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: The operator keeps failing to reconcile {{ $labels.cluster_namespace }}/{{ $labels.cluster_name }}.
      description: The operator's log has the errors.
  - alert: OxkeeperOperatorReconcileStalled
    # A snapshot or recover task may hold a reconciliation for 30 minutes.
    expr: time() - max by (job, cluster_namespace, cluster_name) (oxkeeper_operator_last_reconcile_timestamp_seconds{job="oxkeeper-operator"}) > 30 * 60
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: The operator has stopped reconciling {{ $labels.cluster_namespace }}/{{ $labels.cluster_name }}.
      description: The cluster's status is stale. Read the operator's log, and restart the operator if the log shows no cause.
- name: oxkeeper-clusters
  rules:
  - alert: OxkeeperClusterUnavailable
    expr: group by (job, cluster_namespace, cluster_name) (oxkeeper_operator_cluster_condition{job="oxkeeper-operator", condition="Available", status="False", reason!="Starting"})
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: The cluster {{ $labels.cluster_namespace }}/{{ $labels.cluster_name }} is unavailable.
      description: Its condition Available says what to do. Run `kubectl describe -n {{ $labels.cluster_namespace }} oxkeepercluster {{ $labels.cluster_name }}`.
  - alert: OxkeeperClusterRolloutStuck
    expr: group by (job, cluster_namespace, cluster_name) (oxkeeper_operator_cluster_condition{job="oxkeeper-operator", condition="UpToDate", status!="True", reason!="Paused"})
    for: 30m
    labels:
      severity: warning
    annotations:
      summary: The cluster {{ $labels.cluster_namespace }}/{{ $labels.cluster_name }} has not matched its spec for 30 minutes.
      description: Its condition UpToDate says what the operator waits for. Run `kubectl describe -n {{ $labels.cluster_namespace }} oxkeepercluster {{ $labels.cluster_name }}`.
  - alert: OxkeeperClusterConditionFailing
    expr: |
      group by (job, cluster_namespace, cluster_name, condition) (
        oxkeeper_operator_cluster_condition{job="oxkeeper-operator", condition!~"Available|UpToDate", status!="True"}
          or oxkeeper_operator_cluster_condition{job="oxkeeper-operator", condition="Available", status="Unknown"})
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: The condition {{ $labels.condition }} of {{ $labels.cluster_namespace }}/{{ $labels.cluster_name }} is false or unknown.
      description: Its message says what to do. Run `kubectl describe -n {{ $labels.cluster_namespace }} oxkeepercluster {{ $labels.cluster_name }}`.
