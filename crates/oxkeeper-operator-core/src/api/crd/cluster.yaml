# `Definition` in mod.rs explains the keys. Each rule needs an example in deploy/operator/tests/validation.yaml.
kind: OxkeeperCluster
shortName: oxc
description: An ensemble of Oxkeeper servers. Deleting it keeps the volumes.
columns:
- {name: Health, type: string, jsonPath: .status.health}
- {name: Ready, type: string, jsonPath: .status.ready}
- {name: Leader, type: string, jsonPath: .status.leader}
- {name: Restorable, type: string, jsonPath: .status.backup.lastRestorableTime}
- {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
- {name: Connect, type: string, jsonPath: .status.connectString, priority: 1}

chartValues: {"": ""}
fields:
  "": {required: [image]}
  replicas: {maximum: 9}
  image: {default: null, required: [repository]}
  image.repository: {default: null, pattern: '^[^\s@]+$'}
  layout.headlessService: &service {maxLength: 63, pattern: '^([a-z]([-a-z0-9]*[a-z0-9])?)?$'}
  layout.clientService: *service
  layout.metricsService: *service
  layout.podDisruptionBudget: &object {maxLength: 253, pattern: '^([a-z0-9]([-a-z0-9.]*[a-z0-9])?)?$'}
  layout.passwordSecret: *object
  layout.dataClaim: &claim {maxLength: 63, pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'}
  layout.logClaim: *claim
  layout.dataMount: &directory {pattern: '^(/\w[-.\w]*)+$'}
  layout.logMount: *directory
  layout.dataDir: *directory
  layout.dataLogDir: {pattern: '^(/\w[-.\w]*)*$'}
  layout.myidOffset: {maximum: 246}  # The ninth member then has the id 254.
  tls.issuerRef:
    x-kubernetes-preserve-unknown-fields: null
    properties:
      name: {description: The name of the issuer., type: string, minLength: 1, maxLength: 253}
      kind: {description: The kind of the issuer. The default is Issuer., type: string, maxLength: 63}
      group: {description: The API group of an external issuer., type: string, maxLength: 253}
  backup.volume:
    x-kubernetes-preserve-unknown-fields: null
    maxProperties: 1
    additionalProperties: {type: object, x-kubernetes-preserve-unknown-fields: true}
  backup.retention: &duration-or-zero
    {type: null, x-kubernetes-int-or-string: true, pattern: '^(0|[0-9]+(ms|s|m|h|d|w))$', minimum: 0, maximum: 0}
  backup.verifyInterval: *duration-or-zero
  server.extraFlags: {items: {pattern: null}}
  server.config: {additionalProperties: {pattern: '^\P{Cc}*$'}}
  resources:
    x-kubernetes-preserve-unknown-fields: null
    properties:
      requests:
        description: The resources that a node reserves.
        type: object
        default: {}
        x-kubernetes-preserve-unknown-fields: true
        properties:
          cpu:
            description: The reserved CPU time.
            default: 500m
            pattern: &quantity '^([0-9]+(\.[0-9]+)?([mkMGT]|[KMGT]i|e[0-9]{1,2})?)?$'
            x-kubernetes-preserve-unknown-fields: true  # This also allows a number such as 0.5.
          memory: {description: The reserved memory., default: 1Gi, pattern: *quantity, x-kubernetes-int-or-string: true}
      limits:
        description: The limits. Set none for the CPU, because throttling can cause elections.
        type: object
        default: {}
        x-kubernetes-preserve-unknown-fields: true
        properties:
          memory: {description: The memory limit., default: 1Gi, pattern: *quantity, x-kubernetes-int-or-string: true}
  probes.startup.successThreshold: {maximum: 1}
  probes.liveness.successThreshold: {maximum: 1}
  commonLabels: &labels {additionalProperties: {maxLength: 63, pattern: '^([A-Za-z0-9]([-.\w]*[A-Za-z0-9])?)?$'}}
  storage.data.labels: *labels
  storage.log.labels: *labels
  podAnnotations: {additionalProperties: {maxLength: null}}
  extraEnv: {items: {properties: {name: &name {type: string, maxLength: 253}, value: {type: string}}}}
  extraVolumes: {items: {properties: {name: *name}}}
  extraVolumeMounts: {items: {properties: {name: *name, mountPath: {type: string, maxLength: 4096}}}}
  podTemplate:
    x-kubernetes-preserve-unknown-fields: null
    properties:
      metadata: {description: A patch of the pod's metadata., type: object, x-kubernetes-preserve-unknown-fields: true}
      spec: {description: A patch of the pod's spec., type: object, x-kubernetes-preserve-unknown-fields: true}

objectRules:
  metadata.name must start with a letter, and have at most 52 lowercase letters, digits and hyphens:
    self.metadata.name.matches('^[a-z][-a-z0-9]{0,51}$')
  metadata.name must have at most 45 characters for the backup's CronJob, unless backup.verify.enabled is false:
    size(self.metadata.name) <= 45 || self.spec.backup.url == '' || !self.spec.backup.verify.enabled
  # An issuer that has produced no usable certificate, such as a misspelled one, can be corrected.
  spec.tls.issuerRef can change only after tls.trustBundle has been rolled out with both CAs:
    self.spec.tls.issuerRef == oldSelf.spec.tls.issuerRef || oldSelf.spec.tls.mode == 'plain'
    || !has(self.spec.tls.issuerRef.name) || !has(oldSelf.spec.tls.issuerRef.name)
    || (oldSelf.spec.tls.trustBundle != '' && self.spec.tls.trustBundle != '')
    || (has(oldSelf.status) && has(oldSelf.status.conditions) && oldSelf.status.conditions.exists(c,
    c.type == 'CertificateValid' && c.status == 'False' && !(c.reason in ['ExpiresSoon', 'NotReloaded'])))
  # A size that the claims have not accepted can be taken back. The operator never shrinks a claim.
  spec.storage.data.size must not shrink:
    quantity(self.spec.storage.data.size).compareTo(quantity(oldSelf.spec.storage.data.size)) >= 0
    || (has(oldSelf.status) && has(oldSelf.status.conditions)
    && oldSelf.status.conditions.exists(c, c.reason == 'ExpansionRefused'))
  spec.storage.log.size must not shrink:
    quantity(self.spec.storage.log.size).compareTo(quantity(oldSelf.spec.storage.log.size)) >= 0
    || !self.spec.storage.log.enabled
    || (has(oldSelf.status) && has(oldSelf.status.conditions)
    && oldSelf.status.conditions.exists(c, c.reason == 'ExpansionRefused'))

rules:
  # Changes that would lose data or split a running ensemble.
  layout cannot change, because the members would not find their data or each other:
    self.layout == oldSelf.layout
  clusterDomain cannot change, because it is part of the stored member list:
    self.clusterDomain == oldSelf.clusterDomain
  ports.client cannot change, because it is part of the stored member list:
    self.ports.client == oldSelf.ports.client
  ports.server cannot change, because it is part of the stored member list:
    self.ports.server == oldSelf.ports.server
  ports.election cannot change, because it is part of the stored member list:
    self.ports.election == oldSelf.ports.election
  storage.log.enabled cannot change, because the members would lose their transaction logs:
    self.storage.log.enabled == oldSelf.storage.log.enabled

  # Pods and volumes.
  image.tag or image.digest is required:
    self.image.tag != '' || self.image.digest != ''
  image.tag must not be latest, because the members could run different versions:
    self.image.tag != 'latest'
  image.repository must not include a tag; set image.tag:
    "!self.image.repository.matches(':[^/]*$')"
  storage.data.size and storage.log.size must be more than 0:
    self.storage.data.size.matches('[1-9]') && self.storage.log.size.matches('[1-9]')
  layout.dataDir must be inside layout.dataMount:
    (self.layout.dataDir + '/').startsWith(self.layout.dataMount + '/')
  layout.dataLogDir must be inside layout.dataMount, or inside layout.logMount if there is a log volume:
    self.layout.dataLogDir == '' || (self.layout.dataLogDir + '/').startsWith(self.layout.dataMount + '/')
    || (self.storage.log.enabled && (self.layout.dataLogDir + '/').startsWith(self.layout.logMount + '/'))
  layout.logClaim and layout.logMount must differ from those of the data volume:
    (self.layout.logClaim != self.layout.dataClaim && self.layout.logMount != self.layout.dataMount)
    || !self.storage.log.enabled
  resources.requests.memory must not exceed resources.limits.memory; the default of both is 1Gi:
    type(self.resources.requests.memory) == int || self.resources.requests.memory == ''
    || type(self.resources.limits.memory) == int || self.resources.limits.memory == ''
    || quantity(self.resources.requests.memory).compareTo(quantity(self.resources.limits.memory)) <= 0
  terminationGracePeriodSeconds must be more than preStopSleepSeconds, because it includes that time:
    self.terminationGracePeriodSeconds > self.preStopSleepSeconds
  podDisruptionBudget.maxUnavailable must be 1 or less than half of replicas, so that a drain keeps the quorum:
    self.podDisruptionBudget.maxUnavailable == 1 || 2 * self.podDisruptionBudget.maxUnavailable < self.replicas
  ports must all be different:
    "[[self.ports.client, self.ports.server, self.ports.election, self.ports.metrics, self.ports.admin]].all(ports,
    [0, 1, 2, 3].all(i, [1, 2, 3, 4].all(j, i >= j || ports[i] != ports[j])))"
  server.minSessionTimeout must not exceed server.maxSessionTimeout:
    self.server.minSessionTimeout <= self.server.maxSessionTimeout

  # Settings that the operator controls. The keys of server.config include all that `start-zookeeper --set` refuses.
  server.extraFlags allows only --log_dir, --heap and --whitelist, each as --flag=value:
    self.server.extraFlags.all(flag, flag.matches(r'^--(log_dir|heap|whitelist)=[^\s=]+$'))
  server.config allows only letters, digits, dots, hyphens and underscores in a key:
    self.server.config.all(key, key.matches(r'^[-.\w]+$'))
  server.config must not set the members, reconfiguration, directories or ports; use replicas, layout and ports:
    self.server.config.all(key, !key.matches('^(server[.]|group|weight|peerType)') && !(key in ['reconfigEnabled',
    'standaloneEnabled', 'dynamicConfigFile', 'dataDir', 'dataLogDir', 'clientPort', 'admin.enableServer',
    'admin.serverPort', 'metricsProvider.className', 'metricsProvider.httpPort', 'metricsProvider.httpsPort']))
  server.config must not repeat a field of server, such as server.tickTime, or the flag --whitelist:
    self.server.config.all(key, !(key in ['tickTime', 'initLimit', 'syncLimit', 'maxClientCnxns', 'minSessionTimeout',
    'maxSessionTimeout', 'autopurge.snapRetainCount', 'autopurge.purgeInterval', '4lw.commands.whitelist']))
  server.config must not set TLS modes, key stores or logins between members; use tls and sasl:
    self.server.config.all(key, !key.matches('^(ssl|ssl.quorum|metricsProvider.ssl)[.](key|trust)Store[.](location|type)$')
    && !(key in ['secureClientPort', 'client.portUnification', 'portUnification', 'sslQuorum', 'admin.forceHttps',
    'ssl.quorum.hostnameVerification', 'metricsProvider.ssl.need.client.auth', 'metricsProvider.ssl.want.client.auth',
    'quorum.auth.enableSasl', 'quorum.auth.learnerRequireSasl', 'quorum.auth.serverRequireSasl',
    'quorum.auth.kerberos.servicePrincipal']))
  server.config must not set the super user or the backup's URL; use layout.passwordSecret and backup.url:
    self.server.config.all(key, !key.endsWith('DigestAuthenticationProvider.superDigest') && key != 'oxkeeper.backup.url')
  server.properties allows only letters, digits, dots, hyphens and underscores in a key:
    self.server.properties.all(key, key.matches(r'^[-.\w]+$'))
  server.properties must not set the super user or the backup's URL; use layout.passwordSecret and backup.url:
    self.server.properties.all(key, !key.endsWith('DigestAuthenticationProvider.superDigest') && key != 'oxkeeper.backup.url')
  extraEnv must not set SERVER_JVMFLAGS; use server.properties:
    self.extraEnv.all(variable, variable.name != 'SERVER_JVMFLAGS')
  extraEnv must not set ZK_SUPER_PASSWORD, or a variable that names the members or allows a new ensemble:
    self.extraEnv.all(variable, !(variable.name in ['ZK_SUPER_PASSWORD', 'ZK_ENSEMBLE', 'ZK_REPLICAS',
    'OXKEEPER_MEMBERS_FILE', 'OXKEEPER_POD_COUNT_FILE', 'OXKEEPER_REPLACES_ENSEMBLE', 'OXKEEPER_ALLOW_NEW_ENSEMBLE',
    'OXKEEPER_ALLOW_STANDALONE']))
  extraVolumes must not use the name of a claim or of another volume that the operator adds, such as conf, tmp or tls:
    self.extraVolumes.all(volume, !(volume.name in [self.layout.dataClaim, self.layout.logClaim, 'conf', 'tmp', 'tls',
    'sasl', 'oxkeeper-members', 'oxkeeper-pod-count']) && ((self.backup.url == '' && self.backup.restore.timeline == 0)
    || !(volume.name in ['backup', 'backup-credentials', 'backup-ca', 'backup-identity'])))
  extraVolumeMounts must not hide the directories of the data:
    self.extraVolumeMounts.all(mount, !(mount.mountPath in [self.layout.dataMount, self.layout.logMount,
    self.layout.dataDir, self.layout.dataLogDir, self.layout.dataMount + '/log']))
  podLabels must not set a label of layout.selector, which is app by default:
    self.podLabels.all(key, !(key in self.layout.selector) && (key != 'app' || size(self.layout.selector) > 0))
  podLabels can set app.kubernetes.io/name and app.kubernetes.io/instance only with adopt or layout.selector:
    self.adopt || size(self.layout.selector) > 0
    || !('app.kubernetes.io/name' in self.podLabels || 'app.kubernetes.io/instance' in self.podLabels)
  podAnnotations must not use the operator's prefix oxkeeper.internal:
    self.podAnnotations.all(key, !key.startsWith('oxkeeper.internal/'))

  # TLS and SASL.
  tls.mode needs a certificate; set tls.issuerRef or tls.secret:
    self.tls.mode == 'plain' || has(self.tls.issuerRef.name) || self.tls.secret != ''
  tls.secret and tls.issuerRef must not both be set:
    self.tls.secret == '' || !has(self.tls.issuerRef.name)
  sasl.jaasSecret is required with sasl.clients or sasl.quorum:
    self.sasl.jaasSecret != '' || (self.sasl.clients == 'disabled' && self.sasl.quorum == 'disabled')
  # An existing cluster needs the Secrets until the last step of turning SASL off.
  sasl.clients or sasl.quorum is required if a new cluster names a Secret for SASL:
    oldSelf.hasValue() || self.sasl.clients != 'disabled' || self.sasl.quorum != 'disabled'
    || (self.sasl.jaasSecret == '' && self.sasl.kerberos.keytabSecret == '')
  sasl.kerberos.keytabSecret is required for Kerberos:
    self.sasl.kerberos.keytabSecret != '' || (self.sasl.kerberos.configMap == '' && self.sasl.kerberos.quorumPrincipal == '')
  sasl.kerberos.configMap is required for Kerberos:
    self.sasl.kerberos.configMap != '' || self.sasl.kerberos.keytabSecret == ''
  # Members refuse the principal of a pod that is not a member yet.
  sasl.kerberos.quorumPrincipal allows _HOST only in an adopted cluster that does not grow; use the first pod's host name:
    (self.adopt && (!oldSelf.hasValue() || self.replicas <= oldSelf.value().replicas))
    || !self.sasl.kerberos.quorumPrincipal.contains('_HOST')

  # The backup.
  backup.url is required if a store is described, because nothing would be uploaded:
    self.backup.url != '' || self.backup.restore.timeline > 0 || (self.backup.endpoint == ''
    && self.backup.credentialsSecret == '' && size(self.backup.volume) == 0 && size(self.backup.age.recipients) == 0)
  backup.url needs backup.volume if it is a folder, and must then be inside /var/lib/zookeeper-backup:
    (size(self.backup.volume) > 0 && self.backup.url.matches('^(file://)?/var/lib/zookeeper-backup(/|$)')
    && !self.backup.url.contains('/..')) || !self.backup.url.matches('^(file:|/)')
  backup.restore.url needs backup.volume if it is a folder, and must then be inside /var/lib/zookeeper-backup:
    (size(self.backup.volume) > 0 && self.backup.restore.url.matches('^(file://)?/var/lib/zookeeper-backup(/|$)')
    && !self.backup.restore.url.contains('/..')) || !self.backup.restore.url.matches('^(file:|/)')
  backup.credentialsSecret or backup.instanceCredentials is required for an object store:
    self.backup.credentialsSecret != '' || self.backup.instanceCredentials || size(self.serviceAccount.annotations) > 0
    || size(self.extraEnv) > 0 || !(self.backup.url + self.backup.restore.url).matches('(s3|gs|az)://')
  backup.credentialsKey needs backup.credentialsSecret:
    self.backup.credentialsKey == '' || self.backup.credentialsSecret != ''
  backup.age.identityInServers needs backup.age.identitySecret:
    self.backup.age.identitySecret != '' || !self.backup.age.identityInServers
  backup.age.identitySecret is required to verify an encrypted backup, unless backup.verify.enabled is false:
    self.backup.age.identitySecret != '' || self.backup.url == '' || !self.backup.verify.enabled
    || size(self.backup.age.recipients) == 0
  backup.age.recipients is required with backup.age.identitySecret, because the backup would not be encrypted:
    size(self.backup.age.recipients) > 0 || self.backup.url == '' || self.backup.age.identitySecret == ''
    || self.backup.age.identityInServers
  backup.restore.timeline is required for a restore; `oxkeeper backup list` shows the timelines:
    self.backup.restore.timeline > 0 || self.backup.restore.time + self.backup.restore.zxid + self.backup.restore.url == ''
  backup.restore.timeline needs backup.url or backup.restore.url:
    self.backup.restore.timeline == 0 || self.backup.url != '' || self.backup.restore.url != ''
  backup.restore.time and backup.restore.zxid must not both be set:
    self.backup.restore.time == '' || self.backup.restore.zxid == ''

  # The console. Its fields may stay set while it is off.
  console.usersSecret and console.proxy.secret must not both be set:
    self.console.usersSecret == '' || self.console.proxy.secret == '' || !self.console.enabled
  console.url is required for logins, because the console accepts only requests for its own address:
    self.console.url != '' || (self.console.usersSecret == '' && self.console.proxy.secret == '') || !self.console.enabled
  console.tlsSecret is required with console.usersSecret, because users send their passwords:
    self.console.tlsSecret != '' || self.console.usersSecret == '' || !self.console.enabled
  console.usersSecret or console.proxy.secret is required with the console's url, tlsSecret, service or clients:
    self.console.usersSecret != '' || self.console.proxy.secret != '' || !self.console.enabled
    || (self.console.url == '' && self.console.tlsSecret == '' && size(self.console.clients) == 0
    && self.console.service.type == 'ClusterIP' && size(self.console.service.annotations) == 0)
  console.proxy.admins needs console.proxy.secret:
    self.console.proxy.secret != '' || size(self.console.proxy.admins) == 0 || !self.console.enabled
  console.backupIdentity needs backup.age.identitySecret, and a bucket in backup.url:
    (self.backup.age.identitySecret != '' && self.backup.url.matches('^(s3|gs|az)://'))
    || !self.console.backupIdentity || !self.console.enabled

  # Monitoring.
  podMonitor and serviceMonitor must not both be enabled, because the alerts would count each member twice:
    "!(self.podMonitor.enabled && self.serviceMonitor.enabled)"
  prometheusRule needs podMonitor or serviceMonitor:
    self.podMonitor.enabled || self.serviceMonitor.enabled || !self.prometheusRule.enabled
  ports.metrics must not be 0 while a monitor is enabled:
    self.ports.metrics != 0 || !(self.podMonitor.enabled || self.serviceMonitor.enabled)
