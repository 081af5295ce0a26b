# The examples of test_validation.py. Each is a change to the `minimal` spec of its kind.
#
#   rejected  [a part of the only error, the change]
#   updates   [a part of the only error, or null if the update is accepted; the created spec; the update]
#   accepted  changes close to the rejected ones
#
# The key `name` in a change is the name of the resource.

OxkeeperCluster:
  minimal: {image: {repository: oxkeeper, tag: "1"}}
  rejected:
  - [metadata.name must start, {name: 1zk}]
  - [metadata.name must start, {name: z.k}]
  - [metadata.name must start, {name: a-name-that-has-fifty-three-characters-is-one-too-big}]
  - [metadata.name must have at most 45, {name: a-name-with-forty-six-characters-is-not-usable,
      backup: &store {url: "s3://backups/zk", credentialsSecret: store}}]
  - ["spec.replicas: Invalid", {replicas: 0}]
  - ["spec.replicas: Invalid", {replicas: 10}]
  - ["spec.image: Required", {image: null}]
  - ["spec.image.repository: Required", {image: {repository: null}}]
  - ["spec.tls.mode: Unsupported", {tls: {mode: always}}]
  - ["spec.antiAffinity: Unsupported", {antiAffinity: none}]
  - ["spec.server.tickTime: Invalid", {server: {tickTime: 99}}]
  - ["spec.server.properties.a: Invalid", {server: {properties: {a: b -Dc=d}}}]
  - ["spec.server.config.a: Invalid", {server: {config: {a: "b\ndataDir=/tmp"}}}]
  - ["spec.storage.data.size: Invalid", {storage: {data: {size: 20GB}}}]
  - ["spec.resources.requests.cpu: Invalid", {resources: {requests: {cpu: much}}}]
  - ["spec.backup.retention: Invalid", {backup: {retention: 7}}]
  - ["spec.backup.retention: Invalid", {backup: {retention: 7 days}}]
  - ["spec.layout.dataDir: Invalid", {layout: {dataDir: /var/lib/zookeeper/../data}}]
  - ["spec.extraEnv[0].name: Required", {extraEnv: [{value: a}]}]
  - [unknown field "spec.scaling", {scaling: {enabled: true}}]
  - [unknown field "spec.podTemplate.containers", {podTemplate: {containers: []}}]
  - [image.tag or image.digest, {image: {tag: ""}}]
  - [image.tag must not be latest, {image: {tag: latest}}]
  - [image.repository must not include, {image: {repository: "oxkeeper:1"}}]
  - [storage.data.size and storage.log.size, {storage: {log: {size: 0Gi}}}]
  - [layout.dataDir must be inside, {layout: {dataDir: /var/lib/zookeeper2}}]
  - [layout.dataLogDir must be inside, {layout: {dataLogDir: /var/lib/zookeeper-log}, storage: {log: {enabled: false}}}]
  - [layout.logClaim and, {layout: {logClaim: datadir}}]
  - [resources.requests.memory must not, {resources: {requests: {memory: 2Gi}}}]
  - [terminationGracePeriodSeconds must, {preStopSleepSeconds: 30}]
  - [podDisruptionBudget.maxUnavailable must, {replicas: 4, podDisruptionBudget: {maxUnavailable: 2}}]
  - [ports must all be different, {ports: {admin: 7000}}]
  - [ports must all be different, {ports: {client: 3888}}]
  - [server.minSessionTimeout must, {server: {minSessionTimeout: 40001}}]
  - [server.extraFlags allows, {server: {extraFlags: [--reconfig=false]}}]
  - [server.extraFlags allows, {server: {extraFlags: [--myid_offset=2]}}]
  - [server.config allows, {server: {config: {a=b: c}}}]
  - [server.config must not set the members, {server: {config: {server.4: "zk-3:2888:3888"}}}]
  - [server.config must not set the members, {server: {config: {dataDir: /tmp}}}]
  - [server.config must not repeat, {server: {config: {tickTime: "1000"}}}]
  - [server.config must not set TLS, {server: {config: {sslQuorum: "true"}}}]
  - [server.config must not set TLS, {server: {config: {ssl.quorum.keyStore.location: /tmp}}}]
  - [server.config must not set the super user, {server: {config: {DigestAuthenticationProvider.superDigest: a}}}]
  - [server.properties allows, {server: {properties: {a -Db: c}}}]
  - [server.properties must not set, {server: {properties: {oxkeeper.backup.url: /tmp}}}]
  - [extraEnv must not set SERVER_JVMFLAGS, {extraEnv: [{name: SERVER_JVMFLAGS}]}]
  - [extraEnv must not set ZK_SUPER_PASSWORD, {extraEnv: [{name: TZ}, {name: OXKEEPER_ALLOW_NEW_ENSEMBLE}]}]
  - [extraVolumes must not, {layout: {dataClaim: data}, extraVolumes: [{name: data}]}]
  - [extraVolumes must not, {backup: *store, extraVolumes: [{name: backup-ca}]}]
  - [extraVolumeMounts must not, {extraVolumeMounts: [{name: tmp, mountPath: /var/lib/zookeeper/data}]}]
  - [podLabels must not, {podLabels: {app: other}}]
  - [podLabels must not, {layout: {selector: {release: zk}}, podLabels: {release: other}}]
  - [podLabels can set, {podLabels: {app.kubernetes.io/name: other}}]
  - [podAnnotations must not, {podAnnotations: {oxkeeper.internal/revision: a}}]
  - [tls.mode needs, {tls: {mode: accept}}]
  - [tls.secret and tls.issuerRef, {tls: {secret: a, issuerRef: {name: b}}}]
  - [sasl.jaasSecret is required, {sasl: {quorum: accept}}]
  - [sasl.clients or sasl.quorum is required, {sasl: {jaasSecret: jaas}}]
  - [sasl.kerberos.keytabSecret is, {sasl: {kerberos: {configMap: krb5}}}]
  - [sasl.kerberos.configMap is, {sasl: {jaasSecret: jaas, clients: optional, kerberos: {keytabSecret: keytab}}}]
  - [sasl.kerberos.quorumPrincipal allows, {sasl: &host-principal {jaasSecret: jaas, quorum: required,
      kerberos: {keytabSecret: keytab, configMap: krb5, quorumPrincipal: zk/_HOST}}}]
  - [backup.url is required, {backup: {volume: &volume {persistentVolumeClaim: {claimName: backup}}}}]
  - [backup.url needs backup.volume, {backup: {url: /var/lib/zookeeper-backup/zk}}]
  - [backup.url needs backup.volume, {backup: {url: /var/lib/zookeeper-backup/../zk, volume: *volume}}]
  - [backup.restore.url needs, {backup: {volume: *volume, restore: {timeline: 1, url: "file:///tmp"}}}]
  - [backup.credentialsSecret or, {backup: {url: "s3://backups/zk"}}]
  - [backup.credentialsKey needs, {backup: {credentialsKey: key.json}}]
  - [backup.age.identityInServers needs, {backup: {age: {identityInServers: true}}}]
  - [backup.age.identitySecret is required,
     {backup: {<<: *store, age: {recipients: [age10glkflunwmm2gf0frech2p6kuuujkkg7su7cgmjwc0p3grzm9v8sa4h00k]}}}]
  - [backup.age.recipients is required, {backup: {<<: *store, age: {identitySecret: age}}}]
  - [backup.restore.timeline is required, {backup: {<<: *store, restore: {zxid: "0x1"}}}]
  - [backup.restore.timeline needs, {backup: {restore: {timeline: 1}}}]
  - [backup.restore.time and, {backup: {<<: *store, restore: {timeline: 1, zxid: "0x1", time: "2026-03-01T09:30:00Z"}}}]
  - ["spec.console.url: Invalid", {console: {url: "http://zk.example.com"}}]
  - ["spec.console.allowWrites[0]: Invalid", {console: {allowWrites: [app]}}]
  - [console.usersSecret and, {console: {enabled: true, url: &url "https://zk.example.com/console", usersSecret: users,
      tlsSecret: tls, proxy: {secret: proxy}}}]
  - [console.url is required, {console: {enabled: true, proxy: {secret: proxy}}}]
  - [console.tlsSecret is required, {console: {enabled: true, url: *url, usersSecret: users}}]
  - [console.usersSecret or, {console: {enabled: true, url: *url}}]
  - [console.usersSecret or, {console: {enabled: true, service: {type: LoadBalancer}}}]
  - [console.proxy.admins needs, {console: {enabled: true, proxy: {admins: [ana]}}}]
  - [console.backupIdentity needs, {backup: *store, console: {enabled: true, backupIdentity: true}}]
  - [podMonitor and serviceMonitor, {podMonitor: {enabled: true}, serviceMonitor: {enabled: true}}]
  - [prometheusRule needs, {prometheusRule: {enabled: true}}]
  - [ports.metrics must not be 0, {podMonitor: {enabled: true}, ports: {metrics: 0}}]
  updates:
  - [layout cannot change, {}, {layout: {myidOffset: 2}}]
  - [layout cannot change, {layout: {selector: {release: zk}}}, {layout: null}]
  - [clusterDomain cannot change, {}, {clusterDomain: other.local}]
  - [ports.client cannot change, {}, {ports: {client: 2182}}]
  - [ports.server cannot change, {}, {ports: {server: 2889}}]
  - [ports.election cannot change, {ports: {election: 3889}}, {ports: null}]
  - [storage.log.enabled cannot change, {}, {storage: {log: {enabled: false}}}]
  - [storage.data.size must not shrink, {storage: {data: {size: 1Ti}}}, {storage: null}]
  - [storage.log.size must not shrink, {}, {storage: {log: {size: 900Mi}}}]
  - [tls.issuerRef can change only, {tls: &tls {mode: only, issuerRef: {name: old}}}, {tls: {issuerRef: {name: new}}}]
  - [sasl.kerberos.quorumPrincipal allows, {adopt: true, sasl: *host-principal}, {replicas: 5}]
  - [null, {}, {replicas: 9, image: {tag: "2"}, ports: {admin: 8081}, tls: *tls, layout: {myidOffset: 1}}]
  - [null, {}, {storage: {data: {size: 100Gi, storageClass: fast}, log: {size: 20480Mi}}}]
  - [null, {tls: {<<: *tls, trustBundle: both}}, {tls: {issuerRef: {name: new}}}]
  - [null, {sasl: {jaasSecret: jaas, quorum: required}}, {sasl: {quorum: disabled}}]
  accepted:
  - {name: a-name-that-has-fifty-two-characters-is-still-usable}
  - {replicas: 1, image: {repository: "localhost:5000/oxkeeper"}}
  - {replicas: 5, podDisruptionBudget: {maxUnavailable: 2}}
  - {resources: {requests: {cpu: 0.5, memory: 4Gi, ephemeral-storage: 1Gi}, limits: {cpu: 2, memory: ""}}}
  - {resources: {requests: {memory: 1073741824}}}
  - {backup: {url: "file:///var/lib/zookeeper-backup/zk", volume: *volume, retention: 0, verifyInterval: "0"}}
  - {server: {config: {quorumListenOnAllIPs: "true", skipACL: "yes"}}}
  - {console: {enabled: true, allowWrites: [/]}}
  - {console: {enabled: true, url: *url, tlsSecret: tls, proxy: {secret: proxy}}}
  - {console: {enabled: false, usersSecret: users}}
  - {podTemplate: {metadata: {labels: {a: b}}, spec: {containers: [{name: sidecar, $patch: delete}]}}}
  - {adopt: true, podLabels: {app.kubernetes.io/instance: release}}
  - {layout: {selector: {release: zk}, dataMount: /data, dataDir: /data, dataLogDir: /data, runAsUser: 0, fsGroup: 0},
     storage: {log: {enabled: false}}, podLabels: {app: zk}}

OxkeeperTask:
  minimal: {cluster: zk}
  rejected:
  - [spec must have exactly one, {}]
  - [spec must have exactly one, {restart: {}, snapshot: {}}]
  - [restore must have exactly one, {restore: {ensembleId: a}}]
  - [restore must have exactly one, {restore: {ensembleId: a, timeline: 1, empty: true}}]
  - [restore.empty allows, {restore: {ensembleId: a, empty: true, zxid: "0x1"}}]
  - [restore.time and, {restore: {ensembleId: a, timeline: 1, zxid: "0x1", time: "2026-03-01T09:30:00Z"}}]
  - ["spec.restore.time: Invalid", {restore: {ensembleId: a, timeline: 1, time: yesterday}}]
  - ["spec.restore.ensembleId: Required", {restore: {empty: true}}]
  - ["spec.replaceVolume.claimUid: Required", {replaceVolume: {member: zk-0}}]
  - ["spec.recover.zxid: Invalid", {recover: {survivor: zk-0, zxid: 0x200000a3c}}]
  updates:
  - [spec cannot change, {restart: {}}, {restart: null, snapshot: {}}]
  - [spec cannot change, {recover: {survivor: zk-0, zxid: "0x1"}}, {recover: {zxid: "0x2"}}]
  - [null, {restart: {}}, {restart: {}}]
  accepted:
  - {snapshot: {}}
  - {replaceVolume: {member: zk-0, claimUid: a}}
  - {restore: {ensembleId: a, empty: true}}
  - {restore: {ensembleId: a, timeline: 1, time: "2026-03-01T09:30:00Z"}}

OxkeeperZnode:
  minimal: {cluster: zk, path: /solr}
  rejected:
  - [path must be an absolute, {path: /}]
  - [path must be an absolute, {path: solr}]
  - [path must be an absolute, {path: /solr/}]
  - [path must be an absolute, {path: /solr/../zookeeper}]
  - [path must not contain, {path: "/solr\n"}]
  - [path must be outside, {path: /zookeeper/quota}]
  - [acl entries must, {acl: ["auth::cdrwa"]}]
  - [acl entries must, {acl: ["sasl:solr:rwx"]}]
  - [acl entries must, {acl: ["digest:solr:password:r"]}]
  - ["spec.quota.count: Invalid", {quota: {count: 0}}]
  updates:
  - [cluster cannot change, {}, {cluster: other}]
  - [path cannot change, {}, {path: /other}]
  - [null, {}, {acl: ["sasl:solr:cdrwa"], quota: {count: 10, hardBytes: 8589934592}}]
  accepted:
  - {path: /zookeepers/.größe}
  - {inheritAcl: true, acl: ["sasl:solr:cdrwa"]}
  - {acl: ["world:anyone:r", "ip:10.0.0.0/8:rw", "ip:::1:r", "x509:CN=solr, O=search:a",
           "digest:solr:AAAAAAAAAAAAAAAAAAAAAAAAAAA=:cdrwa"]}
