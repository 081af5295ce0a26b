# promtool test rules deploy/tests/backup_problem_alerts.yaml: the alerts of the backup that fire within seconds.
rule_files:
- ../helm/oxkeeper/files/rules.yaml
evaluation_interval: 15s
tests:
- name: each problem has an alert of its own, which ends with it
  interval: 15s
  input_series:
  - {series: 'backup_uploading{job="zk", namespace="a", pod="zk-0"}', values: 1x40}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="not_restorable"}', values: 0x3 1x1 0x40}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="behind"}', values: 0x7 1x1 0x40}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="history_lost"}', values: 0x11 1x1 0x40}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="other_history"}', values: 0x15 1x1 0x40}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="old_snapshot"}', values: 0x19 1x1 0x40}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="prune_failing"}', values: 0x23 1x1 0x40}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="verify_failing"}', values: 0x27 1x1 0x40}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="clock_jump"}', values: 0x31 1x1 0x40}
  promql_expr_test:
  - expr: &firing count by (alertname, namespace) (ALERTS{alertname=~"ZooKeeperBackup.*", alertstate="firing"})
    eval_time: 45s
    exp_samples: []
  - expr: *firing
    eval_time: 1m15s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupNotRestorable", namespace="a"}', value: 1}
  - expr: *firing
    eval_time: 2m15s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupStalled", namespace="a"}', value: 1}
  - expr: *firing
    eval_time: 3m15s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupHistoryLost", namespace="a"}', value: 1}
  - expr: *firing
    eval_time: 4m15s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupOtherHistory", namespace="a"}', value: 1}
  - expr: *firing
    eval_time: 5m15s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupSnapshotOld", namespace="a"}', value: 1}
  - expr: *firing
    eval_time: 6m15s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupPruneFailing", namespace="a"}', value: 1}
  - expr: *firing
    eval_time: 7m15s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupVerificationFailing", namespace="a"}', value: 1}
  - expr: *firing
    eval_time: 8m15s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupClockJump", namespace="a"}', value: 1}
- name: the backup never becomes restorable, and a stale member that stands by does not hide that
  interval: 15s
  input_series:
  - {series: 'backup_uploading{job="zk", namespace="a", pod="zk-0"}', values: 0x8}
  - {series: 'backup_uploading{job="zk", namespace="a", pod="zk-1"}', values: 0x8}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="not_restorable"}', values: 0 1x7}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-1", key="not_restorable"}', values: 0x8}
  promql_expr_test:
  - expr: *firing
    eval_time: 30s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupNotRestorable", namespace="a"}', value: 1}
- name: a member that does not reach the store is only a warning while another one uploads
  interval: 15s
  input_series:
  - {series: 'backup_uploading{job="zk", namespace="a", pod="zk-0"}', values: 1x8}
  - {series: 'backup_uploading{job="zk", namespace="a", pod="zk-1"}', values: 0x8}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-0", key="behind"}', values: 0x8}
  - {series: 'backup_problem{job="zk", namespace="a", pod="zk-1", key="behind"}', values: 1x8}
  promql_expr_test:
  - expr: *firing
    eval_time: 45s
    exp_samples: []
  - expr: *firing
    eval_time: 1m
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupMemberDisagrees", namespace="a"}', value: 1}
- name: the only uploader goes down after a minute, while another ensemble has a backup
  interval: 15s
  input_series:
  - {series: 'backup_uploading{job="zk", namespace="a", pod="zk-0"}', values: 1x3 stale}
  - {series: 'backup_uploading{job="zk", namespace="b", pod="zk-0"}', values: 1x300}
  promql_expr_test:
  - expr: *firing
    eval_time: 1m15s
    exp_samples: []
  - expr: *firing
    eval_time: 1m30s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupNoUploader", namespace="a"}', value: 1}
  - expr: *firing
    eval_time: 70m
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupNoUploader", namespace="a"}', value: 1}
- name: a member stands by when the uploader goes down, and later loses its quorum
  interval: 15s
  input_series:
  - {series: 'backup_uploading{job="zk", namespace="a", pod="zk-0"}', values: 1 stale}
  - {series: 'backup_uploading{job="zk", namespace="a", pod="zk-1"}', values: 0x12}
  - {series: 'backup_waiting{job="zk", namespace="a", pod="zk-1"}', values: 0x7 1x4}
  promql_expr_test:
  - expr: *firing
    eval_time: 2m15s
    exp_samples: []
  - expr: *firing
    eval_time: 2m30s
    exp_samples:
    - {labels: '{alertname="ZooKeeperBackupNoUploader", namespace="a"}', value: 1}
- name: a short restart of the only uploader is no alarm
  interval: 15s
  input_series:
  - {series: 'backup_uploading{job="zk", namespace="a", pod="zk-0"}', values: 1 stale _ 1x4}
  promql_expr_test:
  - expr: *firing
    eval_time: 30s
    exp_samples: []
  - expr: *firing
    eval_time: 45s
    exp_samples: []
