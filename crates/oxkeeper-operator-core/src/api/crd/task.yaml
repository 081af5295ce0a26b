# `Definition` in mod.rs explains the keys. Each rule needs an example in deploy/operator/tests/validation.yaml.
kind: OxkeeperTask
shortName: oxt
description: An operation on an OxkeeperCluster that runs once.
columns:
- {name: Cluster, type: string, jsonPath: .spec.cluster}
- {name: Phase, type: string, jsonPath: .status.phase}
- {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
- {name: Message, type: string, jsonPath: .status.message}

chartValues: {cluster: fullnameOverride, restore: backup.restore}
fields:
  cluster: {minLength: 1}
  replaceVolume.member: {minLength: 1}
  replaceVolume.claimUid: {minLength: 1}
  recover.survivor: {minLength: 1}
  recover.zxid: {pattern: '^0x[0-9a-fA-F]{1,16}$'}
  restore.ensembleId: {minLength: 1}

rules:
  spec cannot change, because a task runs once; create another task:
    self == oldSelf
  "spec must have exactly one of restart, snapshot, replaceVolume, recover and restore, such as `restart: {}`":
    "[has(self.restart), has(self.snapshot), has(self.replaceVolume), has(self.recover), has(self.restore)]
    .exists_one(given, given)"
  restore must have exactly one of timeline and empty:
    "!has(self.restore) || (self.restore.timeline > 0) != self.restore.empty"
  restore.empty allows no time, zxid or url:
    "!has(self.restore) || !self.restore.empty || self.restore.time + self.restore.zxid + self.restore.url == ''"
  restore.time and restore.zxid must not both be set:
    "!has(self.restore) || self.restore.time == '' || self.restore.zxid == ''"
