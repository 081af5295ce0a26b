# promtool test rules deploy/tests/alerts.yaml: each alert that has a threshold fires when it should, and not before.
rule_files:
- ../helm/oxkeeper/files/rules.yaml
evaluation_interval: 15s
tests:
- name: three members of which one stops
  interval: 15s
  input_series:
  - {series: 'up{job="zk", namespace="a", pod="zk-0"}', values: 1x40}
  - {series: 'up{job="zk", namespace="a", pod="zk-1"}', values: 1x40}
  - {series: 'up{job="zk", namespace="a", pod="zk-2"}', values: 1x8 0x32}
  - {series: 'quorum_size{job="zk", namespace="a", pod="zk-0"}', values: 3x40}
  - {series: 'leader_uptime{job="zk", namespace="a", pod="zk-0"}', values: 1+1x40}
  - {series: 'synced_followers{job="zk", namespace="a", pod="zk-0"}', values: 2x8 1x32}
  alert_rule_test:
  - {alertname: ZooKeeperMemberDown, eval_time: 3m, exp_alerts: []}
  - alertname: ZooKeeperMemberDown
    eval_time: 5m
    exp_alerts:
    - exp_labels: {job: zk, namespace: a, pod: zk-2, severity: warning}
      exp_annotations:
        summary: zk-2 cannot be scraped.
        runbook: docs/operations.md, "A member does not come back"
  - {alertname: ZooKeeperMajorityDown, eval_time: 9m, exp_alerts: []}
  - {alertname: ZooKeeperNotOneLeader, eval_time: 9m, exp_alerts: []}
- name: of three members two are gone, and with them the leader
  interval: 15s
  input_series:
  - {series: 'up{job="zk", namespace="a", pod="zk-0"}', values: 1x4 0x40}
  - {series: 'up{job="zk", namespace="a", pod="zk-1"}', values: 1x4 0x40}
  - {series: 'up{job="zk", namespace="a", pod="zk-2"}', values: 1x44}
  - {series: 'quorum_size{job="zk", namespace="a", pod="zk-2"}', values: 3x44}
  - {series: 'leader_uptime{job="zk", namespace="a", pod="zk-0"}', values: 1+1x4 stale}
  alert_rule_test:
  - alertname: ZooKeeperMajorityDown
    eval_time: 4m
    exp_alerts:
    - exp_labels: {namespace: a, severity: critical}
      exp_annotations:
        summary: 1 members of the ensemble in a are up, which is not a majority.
        description: Without a majority nothing can be written or read.
        runbook: docs/operations.md, "No quorum"
  - alertname: ZooKeeperNotOneLeader
    eval_time: 4m
    exp_alerts:
    - exp_labels: {namespace: a, severity: critical}
      exp_annotations:
        summary: The ensemble in a does not have exactly one leader.
        description: No leader means that an election is stuck. Two leaders mean that the members have split into two ensembles.
        runbook: docs/operations.md, "No quorum"
- name: a standalone server (a) and an ensemble of one (b) are healthy
  interval: 15s
  input_series:
  - {series: 'up{job="zk", namespace="a", pod="zk-0"}', values: 1x40}
  - {series: 'up{job="zk", namespace="b", pod="zk-0"}', values: 1x40}
  - {series: 'quorum_size{job="zk", namespace="b", pod="zk-0"}', values: 1x40}
  - {series: 'leader_uptime{job="zk", namespace="b", pod="zk-0"}', values: 1+1x40}
  - {series: 'synced_followers{job="zk", namespace="b", pod="zk-0"}', values: 0x40}
  promql_expr_test:
  - {expr: ALERTS, eval_time: 9m, exp_samples: []}
- name: an ensemble that is scaled down from three members to one is healthy
  interval: 15s
  input_series:
  - {series: 'up{job="zk", namespace="a", pod="zk-0"}', values: 1x40}
  - {series: 'up{job="zk", namespace="a", pod="zk-1"}', values: 1x8 stale}
  - {series: 'up{job="zk", namespace="a", pod="zk-2"}', values: 1x8 stale}
  - {series: 'quorum_size{job="zk", namespace="a", pod="zk-0"}', values: 3x4 1x36}
  - {series: 'leader_uptime{job="zk", namespace="a", pod="zk-0"}', values: 1+1x40}
  - {series: 'synced_followers{job="zk", namespace="a", pod="zk-0"}', values: 2x4 0x36}
  promql_expr_test:
  - {expr: ALERTS, eval_time: 9m, exp_samples: []}
- name: the last pod of three has no leader (a), two servers run standalone (b), and all members are down (c)
  interval: 15s
  input_series:
  - {series: 'up{job="zk", namespace="a", pod="zk-0"}', values: 1x40}
  - {series: 'quorum_size{job="zk", namespace="a", pod="zk-0"}', values: 3x40}
  - {series: 'up{job="zk", namespace="b", pod="zk-0"}', values: 1x40}
  - {series: 'up{job="zk", namespace="b", pod="zk-1"}', values: 1x40}
  - {series: 'up{job="zk", namespace="c", pod="zk-0"}', values: 1x4 0x36}
  - {series: 'quorum_size{job="zk", namespace="c", pod="zk-0"}', values: 3x4 stale}
  promql_expr_test:
  - expr: count by (alertname, namespace) (ALERTS{alertstate="firing", severity="critical"})
    eval_time: 9m
    exp_samples:
    - {labels: '{alertname="ZooKeeperNotOneLeader", namespace="a"}', value: 1}
    - {labels: '{alertname="ZooKeeperMajorityDown", namespace="a"}', value: 1}
    - {labels: '{alertname="ZooKeeperNotOneLeader", namespace="b"}', value: 1}
    - {labels: '{alertname="ZooKeeperMajorityDown", namespace="c"}', value: 1}
- name: writes become slow late in the life of a server, and fast again
  interval: 15s
  input_series:
  - {series: 'write_latency_seconds_bucket{job="zk", namespace="a", pod="zk-0", le="0.065536"}', values: 1000000+1000x20 1020000+0x40 1020000+1000x60}
  - {series: 'write_latency_seconds_bucket{job="zk", namespace="a", pod="zk-0", le="0.262144"}', values: 1000000+1000x20 1020000+1000x40 1060000+1000x60}
  - {series: 'write_latency_seconds_bucket{job="zk", namespace="a", pod="zk-0", le="+Inf"}', values: 1000000+1000x20 1020000+1000x40 1060000+1000x60}
  alert_rule_test:
  - {alertname: ZooKeeperSlowWrites, eval_time: 5m, exp_alerts: []}
  - alertname: ZooKeeperSlowWrites
    eval_time: 14m
    exp_alerts:
    - exp_labels: {namespace: a, pod: zk-0, severity: warning}
      exp_annotations:
        summary: The p99 write latency is 260.2ms at zk-0.
        description: The usual cause is a slow disk. Check the fsync latency of all members.
        runbook: docs/operations.md, "Writes are slow"
  - {alertname: ZooKeeperSlowWrites, eval_time: 28m, exp_alerts: []}
- name: data differ
  interval: 15s
  input_series:
  - {series: 'digest_mismatches_count{job="zk", namespace="a", pod="zk-1"}', values: 0x10 1x30}
  alert_rule_test:
  - {alertname: ZooKeeperDigestMismatch, eval_time: 2m, exp_alerts: []}
  - alertname: ZooKeeperDigestMismatch
    eval_time: 4m
    exp_alerts:
    - exp_labels: {job: zk, namespace: a, pod: zk-1, severity: critical}
      exp_annotations:
        summary: The data of zk-1 does not match the digest from the leader.
        description: Move clients to other members, and keep the volume of this member for the investigation.
        runbook: docs/operations.md, "Digests do not match"
- name: data differ on a server whose counters end in _total (oxkeeper.compat=3.10)
  interval: 15s
  input_series:
  - {series: 'up{job="zk", namespace="a", pod="zk-1"}', values: 1x40}
  - {series: 'digest_mismatches_count_total{job="zk", namespace="a", pod="zk-1"}', values: 0x10 1x30}
  promql_expr_test:
  - {expr: ALERTS, eval_time: 2m, exp_samples: []}
  - expr: count by (alertname, pod) (ALERTS)
    eval_time: 4m
    exp_samples:
    - {labels: '{alertname="ZooKeeperDigestMismatch", pod="zk-1"}', value: 1}
- name: an empty pair forms an ensemble, and is set aside by a recovery
  interval: 15s
  input_series:
  - {series: 'foreign_members{job="zk", namespace="a", pod="zk-0"}', values: 0x3 2x20 0x60}
  - {series: 'recovering{job="zk", namespace="a", pod="zk-0"}', values: 0x20 1x3 0x60}
  - {series: 'recovering{job="zk", namespace="b", pod="zk-0"}', values: 1x80}
  - {series: 'set_aside_histories{job="zk", namespace="a", pod="zk-1"}', values: 0x24 1x60}
  alert_rule_test:
  - {alertname: ZooKeeperEnsembleSplit, eval_time: 90s, exp_alerts: []}
  - alertname: ZooKeeperEnsembleSplit
    eval_time: 3m
    exp_alerts:
    - exp_labels: {job: zk, namespace: a, pod: zk-0, severity: critical}
      exp_annotations:
        summary: zk-0 refuses 2 members that belong to another ensemble.
        description: Clients may be served by an ensemble that started empty. Delete no volume before you know which member has the data.
        runbook: docs/operations.md, "Members belong to different ensembles"
  - {alertname: ZooKeeperRecoveryPending, eval_time: 9m, exp_alerts: []}
  - alertname: ZooKeeperRecoveryPending
    eval_time: 16m
    exp_alerts:
    - exp_labels: {job: zk, namespace: b, pod: zk-0, severity: warning}
      exp_annotations:
        summary: The recovery from the data of zk-0 has not finished.
        description: It needs a running majority of the members. The log of this member says what it waits for.
        runbook: docs/operations.md, "A majority has lost its data"
  - {alertname: ZooKeeperHistorySetAside, eval_time: 5m, exp_alerts: []}
  - alertname: ZooKeeperHistorySetAside
    eval_time: 8m
    exp_alerts:
    - exp_labels: {job: zk, namespace: a, pod: zk-1, severity: warning}
      exp_annotations:
        summary: zk-1 has set aside a history that may hold the last copy of committed writes.
        description: This is expected after a recovery or a restore. It also follows damaged files, which `oxkeeper status` shows. Look at the history, and remove it when you do not need it.
        runbook: docs/operations.md, "History was set aside"
