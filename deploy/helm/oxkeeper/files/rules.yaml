# The alerts of deploy/kubernetes/production/overlays/monitoring; a test keeps both the same.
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
      description: All members are gone, or Prometheus does not reach port 7000 (network policy, PodMonitor).
      runbook: docs/operations.md, "No quorum"
  - alert: ZooKeeperMajorityDown
    # Earlier sizes count only if no member is left to report one: the ensemble may have been scaled down.
    expr: |
      sum by (namespace) (up{job="zk"})
        <= (max by (namespace) (quorum_size{job="zk"})
          or max by (namespace) (last_over_time(quorum_size{job="zk"}[1h]))) / 2
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ $value }} members of the ensemble in {{ $labels.namespace }} are up, which is no majority."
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
      summary: The ensemble in {{ $labels.namespace }} does not have exactly one leader.
      description: None is an election that does not end. Two for longer than a scrape are two ensembles.
      runbook: docs/operations.md, "No quorum"
  - alert: ZooKeeperMemberDown
    expr: up{job="zk"} == 0
    for: 2m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.pod }} cannot be scraped."
      runbook: docs/operations.md, "A member does not come back"
  - alert: ZooKeeperFollowerMissing
    # Only the leader knows, so this is one series.
    expr: synced_followers{job="zk"} < quorum_size{job="zk"} - 1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "The leader {{ $labels.pod }} has {{ $value }} synchronized followers, fewer than the ensemble has."
      description: Start no drain and no update before the missing one is back.
      runbook: docs/operations.md, "A member does not come back"
  - alert: ZooKeeperMemberWithoutVote
    # Transactions that it had acknowledged are gone from the end of its log.
    expr: lost_tail{job="zk"} == 1
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.pod }} has lost acknowledged transactions, and has no vote until a leader has brought it up to date."
      description: It copies them by itself when a majority of the others serves. Keep the volumes of all members until then, and look for what damaged its disk.
      runbook: docs/operations.md, "A member does not come back"
  - alert: ZooKeeperEnsembleSplit
    # The members that a server refuses because they have another ensemble id.
    expr: foreign_members{job="zk"} > 0
    for: 1m
    labels:
      severity: critical
    annotations:
      summary: "{{ $labels.pod }} refuses {{ $value }} members that belong to another ensemble."
      description: Clients may be served by an ensemble that started empty. Delete no volume before you know which member has the data.
      runbook: docs/operations.md, "Members belong to different ensembles"
  - alert: ZooKeeperRecoveryPending
    expr: recovering{job="zk"} == 1
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: "The recovery from the data of {{ $labels.pod }} has not finished."
      description: It needs a running majority of the members. The log of this member says what it waits for.
      runbook: docs/operations.md, "A majority has lost its data"
  - alert: ZooKeeperHistorySetAside
    # Histories that are set aside as a mere precaution are not counted.
    expr: set_aside_histories{job="zk"} > 0
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.pod }} has set aside a history that may hold the last copy of committed writes."
      description: This is expected after a recovery or a restore. Look at the history, and remove it when you do not need it.
      runbook: docs/operations.md, "History was set aside"
  - alert: ZooKeeperCertificateEnds
    expr: tls_certificate_seconds_left{job="zk"} < 14 * 86400
    for: 1h
    labels:
      severity: warning
    annotations:
      summary: "A certificate of {{ $labels.pod }} or of whom it trusts ends in {{ $value | humanizeDuration }}."
      description: From then on others refuse it. cert-manager renews a month before; its log says why it did not.
      runbook: docs/operations.md, "A certificate ends"
  - alert: ZooKeeperCertificateRefused
    # Between two files that belong together there is a moment.
    expr: tls_files_refused{job="zk"} > 0
    for: 1m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.pod }} cannot use its new certificates, and goes on with the old ones."
      description: Its log names the file and what is wrong with it. A restart would fail.
      runbook: docs/operations.md, "A certificate ends"
  - alert: ZooKeeperElection
    expr: increase(election_time_count{job="zk"}[5m]) > 0
    labels:
      severity: info
    annotations:
      summary: "{{ $labels.pod }} took part in an election."
      description: Normal while members are replaced. Otherwise look for a slow disk, a slow network, a node that was lost.
      runbook: docs/operations.md, "No quorum"
- name: zookeeper-service
  rules:
  - alert: ZooKeeperSlowWrites
    # Of the last minutes: a mean since the start could neither rise late in life nor fall again.
    expr: |
      histogram_quantile(0.99, sum by (namespace, pod, le) (rate(write_latency_seconds_bucket{job="zk"}[5m]))) > 0.1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "One write in a hundred takes longer than {{ $value | humanizeDuration }} at {{ $labels.pod }}."
      description: Most often a slow disk; see the flushes of the log of all members.
      runbook: docs/operations.md, "Writes are slow"
  - alert: ZooKeeperSlowReads
    expr: |
      histogram_quantile(0.99, sum by (namespace, pod, le) (rate(read_latency_seconds_bucket{job="zk"}[5m]))) > 0.1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "One read in a hundred takes longer than {{ $value | humanizeDuration }} at {{ $labels.pod }}."
      description: Reads wait for nothing but a processor, and for writes of the same session before them.
      runbook: docs/operations.md, "Reads are slow"
  - alert: ZooKeeperOutstandingRequests
    expr: outstanding_requests{job="zk"} > 10
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $value }} requests wait in {{ $labels.pod }}."
      runbook: docs/operations.md, "Writes are slow"
  - alert: ZooKeeperSlowLog
    expr: |
      histogram_quantile(0.99, sum by (namespace, pod, le) (rate(fsync_seconds_bucket{job="zk"}[5m]))) > 0.1
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "One flush of the log in a hundred takes longer than {{ $value | humanizeDuration }} at {{ $labels.pod }}."
      description: Every write waits for it. Give the log a volume of its own, on faster storage.
      runbook: docs/operations.md, "Writes are slow"
  - alert: ZooKeeperDigestMismatch
    # Never seen in a healthy ensemble.
    expr: increase(digest_mismatches_count{job="zk"}[10m]) > 0
    labels:
      severity: critical
    annotations:
      summary: "The data of {{ $labels.pod }} differ from what the leader says they are."
      description: Move clients to other members, and keep the volume of this one for whoever looks for the cause.
      runbook: docs/operations.md, "Digests do not match"
  - alert: ZooKeeperSnapshotsBusy
    expr: rate(snapshottime_sum{job="zk"}[5m]) > 100
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.pod }} writes snapshots for {{ $value }} ms of each second."
      runbook: docs/operations.md, "Writes are slow"
  - alert: ZooKeeperMemory
    expr: jvm_memory_bytes_used{job="zk", area="heap"} / jvm_memory_bytes_max{job="zk", area="heap"} > 0.8
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its memory limit."
      runbook: docs/operations.md, "Memory grows"
  - alert: ZooKeeperVolumeFull
    # Kubelet's metric, for the claims of this set.
    expr: |
      kubelet_volume_stats_available_bytes{persistentvolumeclaim=~"(datadir|logdir)-zk-[0-9]+"}
        / kubelet_volume_stats_capacity_bytes < 0.2
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: "{{ $labels.persistentvolumeclaim }} has {{ $value | humanizePercentage }} free."
      description: A server that cannot write its log ends, and does not start before there is room.
      runbook: docs/operations.md, "A disk is full"
# Customary limits. They say that an ensemble is bigger than most, not that it is ill: set them to your own.
- name: zookeeper-size
  rules:
  - alert: ZooKeeperManyZnodes
    expr: znode_count{job="zk"} > 1000000
    for: 15m
    labels:
      severity: info
    annotations:
      runbook: docs/operations.md, "Memory grows"
      summary: "{{ $labels.pod }} holds {{ $value }} znodes."
  - alert: ZooKeeperMuchData
    expr: approximate_data_size{job="zk"} / 1024 / 1024 > 1024
    for: 15m
    labels:
      severity: info
    annotations:
      runbook: docs/operations.md, "Memory grows"
      summary: "{{ $labels.pod }} holds {{ $value }} MiB."
  - alert: ZooKeeperManyConnections
    expr: num_alive_connections{job="zk"} > 50
    for: 15m
    labels:
      severity: info
    annotations:
      runbook: docs/operations.md, "Connections are refused"
      summary: "{{ $labels.pod }} has {{ $value }} connections."
  - alert: ZooKeeperManyWatches
    expr: watch_count{job="zk"} > 10000
    for: 15m
    labels:
      severity: info
    annotations:
      runbook: docs/operations.md, "Memory grows"
      summary: "{{ $labels.pod }} holds {{ $value }} watches."
  - alert: ZooKeeperManyDescriptors
    expr: open_file_descriptor_count{job="zk"} > 300
    for: 15m
    labels:
      severity: info
    annotations:
      runbook: docs/operations.md, "Connections are refused"
      summary: "{{ $labels.pod }} has {{ $value }} open files and connections."
