# `Definition` in mod.rs explains the keys. Each rule needs an example in deploy/operator/tests/validation.yaml.
kind: OxkeeperZnode
shortName: oxz
description: A znode in an OxkeeperCluster, with its ACL and quota. Deleting the resource keeps the data.
columns:
- {name: Cluster, type: string, jsonPath: .spec.cluster}
- {name: Path, type: string, jsonPath: .spec.path}
- {name: Ready, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].status'}
- {name: Reason, type: string, jsonPath: '.status.conditions[?(@.type=="Ready")].reason'}
- {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
- {name: Connect, type: string, jsonPath: .status.connectString, priority: 1}

chartValues: {cluster: fullnameOverride}
fields:
  cluster: {minLength: 1}
  quota.count: &count {minimum: 1, maximum: 2147483647}
  quota.hardCount: *count
  quota.bytes: {minimum: 1}
  quota.hardBytes: {minimum: 1}

rules:
  cluster cannot change, because the data would not move; create another resource:
    self.cluster == oldSelf.cluster
  path cannot change, because the data would not move; create another resource:
    self.path == oldSelf.path
  path must be an absolute path below the root, such as /solr, without an empty, `.` or `..` component:
    self.path.matches('^(/[^/]+)+$') && !self.path.matches('/[.][.]?(/|$)')
  path must not contain control characters, private-use characters or characters above U+FFEF:
    self.path.matches(r'^[^\p{Cc}\p{Co}\x{fff0}-\x{10ffff}]*$')
  path must be outside /zookeeper, which belongs to the servers:
    "!self.path.matches('^/zookeeper(/|$)')"
  acl entries must be world:anyone, digest:USER:HASH, ip:ADDRESS, sasl:NAME or x509:SUBJECT, then a colon and letters of cdrwa:
    self.acl.all(entry, entry.matches(
    '^(world:anyone|digest:[^:]+:[A-Za-z0-9+/=]{28,}|ip:[0-9a-fA-F.:]+(/[0-9]+)?|(sasl|x509):.+):[cdrwa]{1,5}$'))
