# Prometheus alerting rules for Oxkeeper. docs/monitoring.md explains them, and docs/operations.md has the runbooks.
# The label `namespace` tells ensembles apart, also outside Kubernetes. A member is named by `pod`, or else by `instance`.
groups:
- name: zookeeper-ensemble
  rules:
  - alert: ZooKeeperUnseen
    expr: absent(up{job="zk"} == 1)
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: No member of the ensemble can be scraped.
      description: All members are down, or Prometheus cannot reach their metrics port. Check the scrape job, and the firewall or NetworkPolicy.
      runbook: docs/operations.md, "No quorum"
  - alert: ZooKeeperEnsembleMissing
    # A target that leaves service discovery has no series at all. The alert remembers the ensemble through
    # its own ALERTS series, so it never expires. The range of a day bridges an outage of Prometheus.
    expr: |
      group by (job, namespace) (
        last_over_time(up{job="zk"}[1d])
          or last_over_time(ALERTS{alertname="ZooKeeperEnsembleMissing", job="zk"}[1d]))
        unless on (job, namespace) up{job="zk"}
        unless on (job, namespace) oxkeeper_ensemble_removed
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: "The ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has disappeared from the scrape targets."
      description: Its pods or hosts are gone. If that is intended, see "Removing an ensemble" in docs/monitoring.md.
      runbook: docs/operations.md, "No quorum"
  - alert: ZooKeeperMajorityDown
    # If all members are down, none is left to report quorum_size.
    expr: |
      sum by (namespace) (up{job="zk"}) <= max by (namespace) (quorum_size{job="zk"}) / 2
        or sum by (namespace) (up{job="zk"}) == 0
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ $value }} members of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} are up, which is not a majority."
      description: Without a majority nothing can be written or read.
      runbook: docs/operations.md, "No quorum"
  - alert: ZooKeeperNotOneLeader
    # A single replica is a standalone server, which has no leader and reports no quorum_size.
    expr: |
      count by (namespace) (up{job="zk"} == 1)
        and on (namespace) (count by (namespace) (up{job="zk"}) > 1 or count by (namespace) (quorum_size{job="zk"}))
        unless on (namespace) count by (namespace) (leader_uptime{job="zk"} > 0) == 1
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: The ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} does not have exactly one leader.
      description: No leader means that an election is stuck. Two leaders mean that the members have split into two ensembles.
      runbook: docs/operations.md, "No quorum"
  - alert: ZooKeeperMemberDown
    expr: up{job="zk"} == 0
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} cannot be scraped."
      runbook: docs/operations.md, "A member does not come back"
  - alert: ZooKeeperMemberNotServing
    # This also covers observers. A leader with leaderServes=no reports only leader_uptime.
    expr: |
      (quorum_size{job="zk"} unless uptime{job="zk"} unless leader_uptime{job="zk"})
        and on (namespace) uptime{job="zk"}
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} is running, but does not serve clients although other members do."
      runbook: docs/operations.md, "A member does not come back"
  - alert: ZooKeeperFollowerMissing
    # Only the leader knows, so this is one series.
    expr: synced_followers{job="zk"} < quorum_size{job="zk"} - 1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The leader {{ or $labels.pod $labels.instance }} has {{ $value }} synchronized followers, so at least one is missing."
      description: Do not drain a node or start an update until the missing follower is back.
      runbook: docs/operations.md, "A member does not come back"
  - alert: ZooKeeperMemberWithoutVote
    # Transactions that it had acknowledged are gone from the end of its log, or its files are damaged.
    expr: lost_tail{job="zk"} == 1
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} has lost acknowledged transactions, and has no vote until a leader has brought it up to date."
      description: It copies them from the leader once the other members have a quorum. Keep all volumes until then, and find out what damaged its disk.
      runbook: docs/operations.md, "A member does not come back"
  - alert: ZooKeeperEnsembleSplit
    # The members that a server refuses because they have another ensemble id.
    expr: foreign_members{job="zk"} > 0
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} refuses {{ $value }} members that belong to another ensemble."
      description: Clients may be served by an ensemble that started empty. Delete no volume before you know which member has the data.
      runbook: docs/operations.md, "Members belong to different ensembles"
  - alert: ZooKeeperRecoveryPending
    expr: recovering{job="zk"} == 1
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "The recovery from the data of {{ or $labels.pod $labels.instance }} has not finished."
      description: It needs a running majority of the members. The log of this member says what it waits for.
      runbook: docs/operations.md, "A majority has lost its data"
  - alert: ZooKeeperHistorySetAside
    # Histories that are set aside as a mere precaution are not counted.
    expr: set_aside_histories{job="zk"} > 0
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} has set aside a history that may hold the last copy of committed writes."
      description: This is expected after a recovery or a restore. It also follows damaged files, which `oxkeeper status` shows. Look at the history, and remove it when you do not need it.
      runbook: docs/operations.md, "History was set aside"
  - alert: ZooKeeperCertificateEnds
    expr: tls_certificate_seconds_left{job="zk"} < 14 * 86400
    for: 1h
    labels:
      severity: warning
    annotations:
      summary: "A certificate in the key store or trust store of {{ or $labels.pod $labels.instance }} expires in {{ $value | humanizeDuration }}."
      description: Peers and clients refuse an expired certificate. If cert-manager should have renewed it, read the log of cert-manager.
      runbook: docs/operations.md, "A certificate expires"
  - alert: ZooKeeperCertificateRefused
    # A key and its certificate may briefly not match while they are being replaced.
    expr: tls_files_refused{job="zk"} > 0
    for: 1m
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} cannot use its new certificates, and still uses the old ones."
      description: Its log names the file and what is wrong with it. A restart would fail.
      runbook: docs/operations.md, "A certificate expires"
  - alert: ZooKeeperElection
    expr: increase(election_time_count{job="zk"}[5m]) > 0
    labels:
      severity: info
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} took part in an election."
      description: This is normal while members restart. Otherwise look for a slow disk, a slow network or a failed node.
      runbook: docs/operations.md, "No quorum"
  - alert: ZooKeeperLinkBroken
    expr: unreachable_voters{job="zk"} > 0 and on (namespace) synced_followers{job="zk"} >= quorum_size{job="zk"} - 1
    for: 1m
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} cannot reach {{ $value }} other voters, so the next election may fail."
      runbook: docs/operations.md, "Members cannot reach each other"
  - alert: ZooKeeperRepeatedElections
    expr: max by (namespace) (increase(unplanned_elections_total{job="zk"}[10m])) >= 3
    labels:
      severity: warning
    annotations:
      summary: "The ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has repeatedly lost its leader."
      runbook: docs/operations.md, "The leader keeps changing"
  - alert: ZooKeeperRepeatedRejoins
    expr: increase(unplanned_rejoins_total{job="zk"}[10m]) >= 3
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} has repeatedly dropped out of the quorum."
      runbook: docs/operations.md, "The leader keeps changing"
  - alert: ZooKeeperRepeatedRestarts
    expr: unplanned_restarts_last_hour{job="zk"} >= 3
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} has started {{ $value }} times in an hour without an orderly stop."
      runbook: docs/operations.md, "A member keeps restarting"
  - alert: ZooKeeperSettingsDiffer
    expr: |
      max by (namespace) (shared_settings_checksum{job="zk"}) != min by (namespace) (shared_settings_checksum{job="zk"})
    for: 30m
    labels:
      severity: warning
    annotations:
      summary: "The members of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} differ in a setting that they should share."
      runbook: docs/operations.md, "Settings differ between members"
- name: zookeeper-service
  rules:
  - alert: ZooKeeperSlowWrites
    # This uses a recent window, because an average since the start hardly moves on an old server.
    expr: |
      histogram_quantile(0.99, sum by (namespace, pod, instance, le) (rate(write_latency_seconds_bucket{job="zk"}[5m]))) > 0.1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The p99 write latency is {{ $value | humanizeDuration }} at {{ or $labels.pod $labels.instance }}."
      description: The usual cause is a slow disk. Check the fsync latency of all members.
      runbook: docs/operations.md, "Writes are slow"
  - alert: ZooKeeperSlowReads
    expr: |
      histogram_quantile(0.99, sum by (namespace, pod, instance, le) (rate(read_latency_seconds_bucket{job="zk"}[5m]))) > 0.1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The p99 read latency is {{ $value | humanizeDuration }} at {{ or $labels.pod $labels.instance }}."
      description: Reads wait only for a CPU and for earlier writes of the same session.
      runbook: docs/operations.md, "Reads are slow"
  - alert: ZooKeeperOutstandingRequests
    # More requests wait than the server answers in a second. The latency alerts see only answered requests.
    expr: |
      outstanding_requests{job="zk"}
        > clamp_min(rate(readlatency_count{job="zk"}[5m]) + rate(updatelatency_count{job="zk"}[5m]), 10)
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} requests are outstanding on {{ or $labels.pod $labels.instance }}."
      runbook: docs/operations.md, "Writes are slow"
  - alert: ZooKeeperSlowLog
    expr: |
      histogram_quantile(0.99, sum by (namespace, pod, instance, le) (rate(fsync_seconds_bucket{job="zk"}[5m]))) > 0.1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The p99 fsync latency of the transaction log is {{ $value | humanizeDuration }} at {{ or $labels.pod $labels.instance }}."
      description: Every write waits for an fsync. Give the log a volume of its own, on faster storage.
      runbook: docs/operations.md, "Writes are slow"
  - alert: ZooKeeperDigestMismatch
    # With oxkeeper.compat=3.10, and in Apache ZooKeeper 3.10, the names of counters end in _total.
    expr: digest_mismatches_count{job="zk"} > 0 or digest_mismatches_count_total{job="zk"} > 0
    labels:
      severity: critical
    annotations:
      summary: "The data of {{ or $labels.pod $labels.instance }} does not match the digest from the leader."
      description: Move clients to other members, and keep the volume of this member for the investigation.
      runbook: docs/operations.md, "Digests do not match"
  - alert: ZooKeeperSnapshotsBusy
    # A busy server often writes snapshots in the background. That matters only while writes are slow.
    expr: |
      rate(snapshottime_sum{job="zk"}[5m]) > 100
        and histogram_quantile(0.99, rate(write_latency_seconds_bucket{job="zk"}[5m])) > 0.1
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} writes snapshots for {{ $value | humanize }} ms of each second, and its writes are slow."
      runbook: docs/operations.md, "Writes are slow"
  - alert: ZooKeeperMemory
    expr: |
      jvm_memory_bytes_used{job="zk", area="heap"} / jvm_memory_bytes_max{job="zk", area="heap"} > 0.8
        or ignoring (area) memory_used_bytes{job="zk"} / memory_limit_bytes{job="zk"} > 0.8
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit or budget."
      runbook: docs/operations.md, "Memory grows"
  - alert: ZooKeeperGuardMemory
    expr: max by (namespace) (guard_memory_level{job="zk"}) > 0
    for: 1m
    labels:
      severity: warning
    annotations:
      summary: "The memory of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} is running out."
      runbook: docs/operations.md, "The guard refuses requests"
  - alert: ZooKeeperGuardRefusals
    expr: |
      sum by (namespace) ((increase(guard_refused_writes_total{job="zk"}[5m])
        + increase(guard_refused_watches_total{job="zk"}[5m])
        + increase(guard_refused_sessions_total{job="zk"}[5m])) * guard_enforcing{job="zk"}) > 0
    labels:
      severity: critical
    annotations:
      summary: "The ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} refuses requests, because its memory or its disks are nearly full."
      runbook: docs/operations.md, "The guard refuses requests"
  - alert: ZooKeeperDiskSpaceLow
    # As in df, the share leaves out reserved blocks.
    # The last report still counts after the server has exited, as long as it is a scrape target.
    expr: |
      min without (key) (last_over_time(disk_free_bytes{job="zk"}[1d])
          / (last_over_time(disk_free_bytes{job="zk"}[1d]) + last_over_time(disk_used_bytes{job="zk"}[1d]))) < 0.2
        and up{job="zk"}
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "A disk of {{ or $labels.pod $labels.instance }} has {{ $value | humanizePercentage }} free."
      description: A server that cannot write its log exits, and cannot start until there is free space.
      runbook: docs/operations.md, "A disk is full"
  - alert: ZooKeeperDiskAlmostFull
    # 128 MiB are two log files of the default size.
    expr: |
      min without (key) (last_over_time(disk_free_bytes{job="zk"}[1d])
          < clamp_min(0.05 * (last_over_time(disk_free_bytes{job="zk"}[1d]) + last_over_time(disk_used_bytes{job="zk"}[1d])),
            128 * 1024 * 1024))
        and up{job="zk"}
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "A disk of {{ or $labels.pod $labels.instance }} has only {{ $value | humanize1024 }}B free."
      description: The server exits when the disk is full. The other members write the same data, so check their disks too.
      runbook: docs/operations.md, "A disk is full"
  - alert: ZooKeeperDiskStalled
    expr: log_thread_hold_seconds_max{job="zk"} > 10 or disk_probe_pending_seconds{job="zk"} > 10
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: "A disk of {{ or $labels.pod $labels.instance }} has not answered for {{ $value | humanizeDuration }}."
      runbook: docs/operations.md, "Writes are slow"
  - alert: ZooKeeperVolumeFull
    # In Kubernetes, this covers a pod that reports no disk space itself, for example because it cannot start.
    expr: |
      label_replace(
        kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"(datadir|logdir)-zk-[0-9]+"}
          / kubelet_volume_stats_capacity_bytes < 0.2,
        "pod", "$1", "persistentvolumeclaim", "[a-z]+-(.*)")
        unless on (namespace, pod) disk_free_bytes{job="zk"}
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.persistentvolumeclaim }} has {{ $value | humanizePercentage }} free."
      description: A server that cannot write its log exits, and cannot start until there is free space.
      runbook: docs/operations.md, "A disk is full"
  - alert: ZooKeeperSessionsExpiring
    expr: |
      (max by (namespace) (increase(sessions_expired_total{job="zk"}[10m])) >= 20)
        >= 0.05 * sum by (namespace) (num_alive_connections{job="zk"})
    labels:
      severity: warning
    annotations:
      summary: "Many sessions of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} have expired."
      runbook: docs/operations.md, "Sessions expire"
  - alert: ZooKeeperConnectionsRefused
    expr: |
      increase(connection_rejected{job="zk"}[10m]) + increase(connection_drop_count{job="zk"}[10m]) >= 10
        or increase(connection_rejected_total{job="zk"}[10m]) + increase(connection_drop_count_total{job="zk"}[10m]) >= 10
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} has refused a burst of connections."
      runbook: docs/operations.md, "Connections are refused"
  - alert: ZooKeeperFailingRequests
    expr: |
      (sum without (key) (increase(
          failed_requests_per_error{job="zk", key!~"NoNode|NodeExists|BadVersion|NotEmpty|NoWatcher"}[10m])) >= 1000)
        >= 0.05 * increase(op_count_total{job="zk"}[10m])
    labels:
      severity: warning
    annotations:
      summary: "Many requests have failed on {{ or $labels.pod $labels.instance }}."
      runbook: docs/operations.md, "Many requests fail"
  - alert: ZooKeeperOversizedRequests
    expr: increase(oversized_requests_total{job="zk"}[10m]) > 0
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} has closed a connection because of a request above jute.maxbuffer."
      runbook: docs/operations.md, "A request is too large"
  - alert: ZooKeeperLargeChildList
    expr: max by (namespace) (child_list_max_ratio{job="zk"}) > 0
    labels:
      severity: warning
    annotations:
      summary: "A child list of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has reached {{ $value | humanizePercentage }} of jute.maxbuffer."
      runbook: docs/operations.md, "A child list is too large"
  - alert: ZooKeeperSequenceCounter
    expr: max by (namespace) (sequence_number_max{job="zk"}) > 0
    labels:
      severity: warning
    annotations:
      summary: "A sequence counter of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} is near its end."
      runbook: docs/operations.md, "A sequence counter is near its end"
- name: zookeeper-backup
  interval: 15s
  rules:
  - alert: ZooKeeperBackupNotRestorable
    # The servers wait for a few upload intervals before they report a problem, so these alerts hardly
    # wait. Only the process that uploads can overrule a report, because the others may be out of date.
    expr: |
      max by (namespace) (backup_problem{job="zk", key="not_restorable"}) == 1
        unless on (namespace) (backup_problem{job="zk", key="not_restorable"} == 0
          and ignoring (key) backup_uploading{job="zk"} == 1)
    for: 15s
    labels:
      severity: critical
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} cannot be restored.
      description: No complete chain of the current history is known in the store.
      runbook: docs/operations.md, "The backup is not restorable"
  - alert: ZooKeeperBackupStalled
    expr: |
      max by (namespace) (backup_problem{job="zk", key="behind"}) == 1
        unless on (namespace) (backup_problem{job="zk", key="behind"} == 0
          and ignoring (key) backup_uploading{job="zk"} == 1)
    for: 15s
    labels:
      severity: critical
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has stalled.
      description: Writes do not reach the store, or the store does not answer.
      runbook: docs/operations.md, "The backup is behind"
  - alert: ZooKeeperBackupNoUploader
    # A process that is down exports nothing, so this looks for the series of the last week. After
    # that, the alert sustains itself for as long as any process of the ensemble is down.
    expr: |
      max by (namespace) (last_over_time(backup_uploading{job="zk"}[7d])
        or (last_over_time(ALERTS{alertname="ZooKeeperBackupNoUploader"}[1d])
          and on (namespace) (up{job="zk"} == 0 or up{job="zk-backup"} == 0)))
        unless on (namespace) (backup_uploading{job="zk"} unless backup_waiting{job="zk"} == 1)
    for: 30s
    labels:
      severity: critical
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has no uploader.
      description: Every process with a backup is down, has no quorum, or cannot open the store.
      runbook: docs/operations.md, "The backup has no uploader"
  - alert: ZooKeeperBackupSeveralUploaders
    # Two processes may report this role during a takeover, or while the earlier one cannot reach the store.
    expr: |
      count by (namespace) (backup_uploading{job="zk"} == 1
        unless ignoring (key) backup_problem{job="zk", key="behind"} == 1) > 1
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has several uploaders.
      description: The members probably do not share one store, for example because a folder is not mounted.
      runbook: docs/operations.md, "The backup has several uploaders"
  - alert: ZooKeeperBackupHistoryLost
    expr: max by (namespace) (backup_problem{job="zk", key="history_lost"}) == 1
    labels:
      severity: critical
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has lost its earlier history.
      description: The store was emptied, or is not mounted.
      runbook: docs/operations.md, "The backup has lost its history"
  - alert: ZooKeeperBackupOtherHistory
    expr: max by (namespace) (backup_problem{job="zk", key="other_history"}) == 1
    labels:
      severity: warning
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} shares its store with another history.
      description: A clone or a restored ensemble has used the same URL.
      runbook: docs/operations.md, "The backup has another history"
  - alert: ZooKeeperBackupSnapshotOld
    expr: max by (namespace) (backup_problem{job="zk", key="old_snapshot"}) == 1
    labels:
      severity: warning
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has an old snapshot.
      description: A restore takes ever longer, and the newest chain cannot be pruned.
      runbook: docs/operations.md, "The backup has an old snapshot"
  - alert: ZooKeeperBackupPruneFailing
    expr: max by (namespace) (backup_problem{job="zk", key="prune_failing"}) == 1
    labels:
      severity: warning
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} cannot be pruned.
      description: The store keeps growing, and uploads stop when it is full.
      runbook: docs/operations.md, "The backup is not pruned"
  - alert: ZooKeeperBackupVerificationFailing
    expr: max by (namespace) (backup_problem{job="zk", key="verify_failing"}) == 1
    labels:
      severity: warning
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} could not be verified.
      description: The log of the uploading member has the error.
      runbook: docs/operations.md, "The backup is not verified"
  - alert: ZooKeeperBackupSettingsDiffer
    expr: |
      max by (namespace) (backup_settings_checksum{job="zk"}) != min by (namespace) (backup_settings_checksum{job="zk"})
      or max by (namespace) (backup_problem{job="zk", key="policy_differs"}) == 1
    for: 30m
    labels:
      severity: warning
    annotations:
      summary: "The members of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} differ in their backup policy."
      runbook: docs/operations.md, "Settings differ between members"
  - alert: ZooKeeperBackupClockJump
    expr: max by (namespace) (backup_problem{job="zk", key="clock_jump"}) == 1
    labels:
      severity: warning
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has times that disagree with the clock.
      description: Restore by zxid if a restore by time is refused.
      runbook: docs/operations.md, "The backup has wrong times"
  - alert: ZooKeeperBackupMemberDisagrees
    expr: |
      max by (namespace, pod, instance) (backup_problem{job="zk", key=~"not_restorable|behind"} == 1
        and on (namespace, key) (backup_problem{job="zk"} == 0
          and ignoring (key) backup_uploading{job="zk"} == 1))
    for: 1m
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} does not see a current backup, although another member uploads."
      description: It may be unable to take over. Its log has the cause.
      runbook: docs/operations.md, "The backup is behind"
  - alert: ZooKeeperBackupBehind
    # Each member reports what it last read from the store, so the newest report counts. An idle
    # ensemble renews the time every 12 upload intervals, and 0 means that nothing can be restored.
    expr: time() - max by (namespace) (backup_last_upload_timestamp_seconds{job="zk"}) > 180
    for: 2m
    labels:
      severity: critical
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has not advanced for 5 minutes.
      description: Writes since the last upload exist only on the disks of the members.
      runbook: docs/operations.md, "The backup is behind"
  - alert: ZooKeeperBackupFailing
    expr: increase(backup_failures_total{job="zk"}[5m]) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "Requests from {{ or $labels.pod $labels.instance }} to the backup store keep failing."
      description: Another member may still upload, but this one could not take over. Its log has the error.
      runbook: docs/operations.md, "The backup is behind"
  - alert: ZooKeeperBackupGap
    expr: time() - max by (namespace) (backup_last_gap_timestamp_seconds{job="zk"} > 0) < 86400
    labels:
      severity: warning
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has restarted with a snapshot.
      description: Transactions were purged before they were uploaded, so a span of time cannot be restored. The alert ends after a day.
      runbook: docs/operations.md, "The backup has a gap"
  - alert: ZooKeeperBackupDamaged
    expr: max by (namespace) (backup_damaged_chains{job="zk"}) > 0
    labels:
      severity: critical
    annotations:
      summary: A verification has found damage in the backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }}.
      description: Points in time that depend on the damaged object cannot be restored.
      runbook: docs/operations.md, "The backup is damaged"
  - alert: ZooKeeperBackupVerificationOld
    # 26 hours leave room for a daily schedule.
    expr: time() - max by (namespace) (backup_last_verification_timestamp_seconds{job="zk"} > 0) > 26 * 3600
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has not been verified for more than a day.
      runbook: docs/operations.md, "The backup is not verified"
  - alert: ZooKeeperBackupNeverVerified
    expr: max by (namespace) (backup_last_verification_timestamp_seconds{job="zk"}) == 0
    for: 26h
    labels:
      severity: warning
    annotations:
      summary: The backup of the ensemble{{ with $labels.namespace }} in {{ . }}{{ end }} has never been verified.
      runbook: docs/operations.md, "The backup is not verified"
# These compare the load with the limits of the server, so a large ensemble with enough capacity raises none.
- name: zookeeper-size
  rules:
  - alert: ZooKeeperManyZnodes
    expr: |
      memory_bytes{job="zk", key="tree"} / ignoring (key, area) jvm_memory_bytes_max{job="zk", area="heap"} > 0.55
        unless approximate_data_size{job="zk"} > ignoring (key) memory_bytes{job="zk", key="tree"} / 2
    for: 15m
    labels:
      severity: info
    annotations:
      summary: "The znodes of {{ or $labels.pod $labels.instance }} take {{ $value | humanizePercentage }} of its memory budget, mostly because of their number."
      runbook: docs/operations.md, "Memory grows"
  - alert: ZooKeeperMuchData
    expr: |
      memory_bytes{job="zk", key="tree"} / ignoring (key, area) jvm_memory_bytes_max{job="zk", area="heap"} > 0.55
        and approximate_data_size{job="zk"} > ignoring (key) memory_bytes{job="zk", key="tree"} / 2
    for: 15m
    labels:
      severity: info
    annotations:
      summary: "The znodes of {{ or $labels.pod $labels.instance }} take {{ $value | humanizePercentage }} of its memory budget, mostly for paths and data."
      runbook: docs/operations.md, "Memory grows"
  - alert: ZooKeeperManyConnections
    expr: rate(connection_rejected{job="zk"}[5m]) > 0 or rate(connection_rejected_total{job="zk"}[5m]) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} keeps refusing connections because of a connection limit."
      runbook: docs/operations.md, "Connections are refused"
  - alert: ZooKeeperManyWatches
    expr: memory_bytes{job="zk", key="watches"} / ignoring (key, area) jvm_memory_bytes_max{job="zk", area="heap"} > 0.25
    for: 15m
    labels:
      severity: info
    annotations:
      summary: "The watches of {{ or $labels.pod $labels.instance }} take {{ $value | humanizePercentage }} of its memory budget."
      runbook: docs/operations.md, "Memory grows"
  - alert: ZooKeeperManyDescriptors
    expr: open_file_descriptor_count{job="zk"} / max_file_descriptor_count{job="zk"} > 0.8
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ or $labels.pod $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
      runbook: docs/operations.md, "Connections are refused"
