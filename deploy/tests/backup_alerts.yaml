# promtool test rules deploy/tests/backup_alerts.yaml: the alerts of the backup. Some take a day to fire, so the rules
# are evaluated less often than in alerts.yaml.
rule_files:
- ../helm/oxkeeper/files/rules.yaml
evaluation_interval: 5m
tests:
- name: the uploads stop after 10 minutes, and the old report of one member alone is no alarm
  interval: 1m
  input_series:
  - {series: 'backup_last_upload_timestamp_seconds{job="zk", namespace="a", pod="zk-0"}', values: 0+60x10 600x20}
  - {series: 'backup_last_upload_timestamp_seconds{job="zk", namespace="a", pod="zk-1"}', values: 0x30}
  alert_rule_test:
  - {alertname: ZooKeeperBackupBehind, eval_time: 15m, exp_alerts: []}
  - alertname: ZooKeeperBackupBehind
    eval_time: 20m
    exp_alerts:
    - exp_labels: {namespace: a, severity: critical}
      exp_annotations:
        summary: The backup of the ensemble in a has not advanced for 5 minutes.
        description: Writes since the last upload exist only on the disks of the members.
        runbook: docs/operations.md, "The backup is behind"
- name: nothing has ever been uploaded
  interval: 1m
  input_series:
  - {series: 'backup_last_upload_timestamp_seconds{job="zk", namespace="a", pod="zk-0"}', values: 0x10}
  alert_rule_test:
  - alertname: ZooKeeperBackupBehind
    eval_time: 10m
    exp_alerts:
    - exp_labels: {namespace: a, severity: critical}
      exp_annotations:
        summary: The backup of the ensemble in a has not advanced for 5 minutes.
        description: Writes since the last upload exist only on the disks of the members.
        runbook: docs/operations.md, "The backup is behind"
- name: one member keeps failing at the store, and another fails once
  interval: 1m
  input_series:
  - {series: 'backup_failures_total{job="zk", namespace="a", pod="zk-0"}', values: 0+1x30}
  - {series: 'backup_failures_total{job="zk", namespace="a", pod="zk-1"}', values: 0 0 1x28}
  alert_rule_test:
  - {alertname: ZooKeeperBackupFailing, eval_time: 14m, exp_alerts: []}
  - alertname: ZooKeeperBackupFailing
    eval_time: 20m
    exp_alerts:
    - exp_labels: {namespace: a, job: zk, pod: zk-0, severity: warning}
      exp_annotations:
        summary: Requests from zk-0 to the backup store keep failing.
        description: Another member may still upload, but this one could not take over. Its log has the error.
        runbook: docs/operations.md, "The backup is behind"
- name: the backup restarts with a snapshot after 10 minutes
  interval: 5m
  input_series:
  - {series: 'backup_last_gap_timestamp_seconds{job="zk", namespace="a", pod="zk-0"}', values: 0 0 600x300}
  alert_rule_test:
  - {alertname: ZooKeeperBackupGap, eval_time: 9m, exp_alerts: []}
  - alertname: ZooKeeperBackupGap
    eval_time: 11m
    exp_alerts:
    - exp_labels: {namespace: a, severity: warning}
      exp_annotations:
        summary: The backup of the ensemble in a has restarted with a snapshot.
        description: Transactions were purged before they were uploaded, so a span of time cannot be restored. The alert ends after a day.
        runbook: docs/operations.md, "The backup has a gap"
  - {alertname: ZooKeeperBackupGap, eval_time: 24h11m, exp_alerts: []}
- name: a verification finds damage
  interval: 1m
  input_series:
  - {series: 'backup_damaged_chains{job="zk", namespace="a", pod="zk-0"}', values: 0x4 1x5}
  - {series: 'backup_damaged_chains{job="zk", namespace="a", pod="zk-1"}', values: 0x10}
  alert_rule_test:
  - {alertname: ZooKeeperBackupDamaged, eval_time: 4m, exp_alerts: []}
  - alertname: ZooKeeperBackupDamaged
    eval_time: 6m
    exp_alerts:
    - exp_labels: {namespace: a, severity: critical}
      exp_annotations:
        summary: A verification has found damage in the backup of the ensemble in a.
        description: Points in time that depend on the damaged object cannot be restored.
        runbook: docs/operations.md, "The backup is damaged"
- name: the backup is verified once, after an hour
  interval: 5m
  input_series:
  - {series: 'backup_last_verification_timestamp_seconds{job="zk", namespace="a", pod="zk-0"}', values: 0x11 3600x330}
  alert_rule_test:
  - {alertname: ZooKeeperBackupVerificationOld, eval_time: 26h50m, exp_alerts: []}
  - alertname: ZooKeeperBackupVerificationOld
    eval_time: 27h10m
    exp_alerts:
    - exp_labels: {namespace: a, severity: warning}
      exp_annotations:
        summary: The backup of the ensemble in a has not been verified for more than a day.
        runbook: docs/operations.md, "The backup is not verified"
  - {alertname: ZooKeeperBackupNeverVerified, eval_time: 27h10m, exp_alerts: []}
- name: the backup is never verified
  interval: 5m
  input_series:
  - {series: 'backup_last_verification_timestamp_seconds{job="zk", namespace="a", pod="zk-0"}', values: 0x330}
  alert_rule_test:
  - {alertname: ZooKeeperBackupNeverVerified, eval_time: 25h, exp_alerts: []}
  - alertname: ZooKeeperBackupNeverVerified
    eval_time: 26h10m
    exp_alerts:
    - exp_labels: {namespace: a, severity: warning}
      exp_annotations:
        summary: The backup of the ensemble in a has never been verified.
        runbook: docs/operations.md, "The backup is not verified"
  - {alertname: ZooKeeperBackupVerificationOld, eval_time: 27h, exp_alerts: []}
